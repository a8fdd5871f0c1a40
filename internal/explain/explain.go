// Package explain interprets the status and events of a cluster for administrators. It implements `hactl why`
// (Group), `hactl validate` (Validate) and `hactl cluster upgrade-status` (UpgradeStatus).
package explain

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// Explanation summarizes the state of one group, its cause and the next steps.
type Explanation struct {
	Now    string    `json:"now"`             // The owner and the standbys.
	Why    string    `json:"why,omitempty"`   // The open incident, or else the latest change of owner.
	When   time.Time `json:"when,omitzero"`   // The time of the event in Why.
	Seen   []string  `json:"seen,omitempty"`  // The observations behind Why.
	Outage string    `json:"outage"`          // The length of the last outage, or the start of the current one.
	Do     []string  `json:"do,omitempty"`    // Recommended actions, most urgent first.
	Notes  []string  `json:"notes,omitempty"` // Further notes from the group's status.
}

// Group explains the state of g from the cluster's status and events.
func Group(st api.Status, events []cluster.Event, g api.GroupStatus) Explanation {
	x := explainer{st: st, g: g, events: events}
	if g.Move != nil && g.Outage != nil && firstStart(g.Outage) {
		x.started, x.g.Outage = g.Outage, nil
	}
	e := Explanation{Now: x.now(), Do: x.remedies()}
	for _, n := range g.Notes {
		e.Notes = append(e.Notes, strings.TrimPrefix(n, g.Why.Message.String()+"; "))
	}
	if x.alone() {
		e.Why, e.When = st.Quorum.Description, st.Quorum.LeaderlessSince
		e.Outage = since(e.When) + ", unless another node serves it"
		return e
	}
	story := x.story()
	if story == nil { // it is no longer in the history
		story = &cluster.Event{Reason: g.Why, Time: g.Since}
	}
	story = cmp.Or(x.untold(story), story)
	word := story.Reason.Rule
	if word == cluster.RuleEscalation {
		word = cluster.Rule(story.Reason.Cause)
	}
	e.Why, e.When, e.Outage = string(word)+": "+story.Reason.Message.String(), story.Time, x.outage(story)
	for _, s := range slices.Concat(seen(*story, x.events), x.more(story)) {
		_, what, _ := strings.Cut(s, ": ")
		if (what == "" || !strings.Contains(e.Why, what)) &&
			!strings.Contains(s, " by the clock of ") && !slices.Contains(e.Seen, s) {
			e.Seen = append(e.Seen, s)
		}
	}
	if x.started != nil && story.Seq == g.Move.Seq {
		e.Notes = append(e.Notes, x.started.Reason.Message.String())
	}
	e.Do = unrepeated(e.Do, e.Seen)
	for _, s := range g.Standbys { // the story may be about one of them
		if _, reason, ok := strings.Cut(s.Why.String(), ": "); ok && strings.Contains(e.Why, reason) {
			if t := x.trouble(); t != nil && len(e.Do) > 1 { // without the reason that line would name nothing to do
				e.Do = slices.DeleteFunc(e.Do, func(do string) bool { return do == t.Name+" on "+t.Node+": "+reason })
			}
			for i := range e.Do {
				e.Do[i] = strings.Replace(e.Do[i], ": "+reason, "; see above", 1)
			}
		}
	}
	for _, sentence := range x.pauseAndKill(story) {
		e.Why += ". " + sentence
	}
	return e
}

func since(t time.Time) string {
	if t.IsZero() { // an agent of another version does not say it
		return "for an unknown time"
	}
	return "since " + timefmt.Timestamp(t)
}

// explainer holds the inputs of an Explanation.
type explainer struct {
	st     api.Status
	g      api.GroupStatus
	events []cluster.Event

	started *cluster.Event // the end of a long start after the newest move; nil: there was none
}

// firstStart reports whether an event is about the start that a failover needs. Its reason is that of the failover.
func firstStart(e *cluster.Event) bool {
	return e.Reason.Rule == cluster.RuleEscalation && strings.Contains(e.Reason.Message.String(), ": "+cluster.HadToStart)
}

// alone reports that the answering node knows no leader.
func (x explainer) alone() bool { return x.st.Stale && x.st.Leader == "" }

func (x explainer) now() string {
	g := x.g
	switch {
	case x.alone():
		return fmt.Sprintf("not served, as far as %s knows", x.st.Node)
	case g.Offline:
		return "offline, as an administrator wants it"
	case g.Owner == "":
		return g.State + ": it is on no node"
	}
	var ready []string
	for _, s := range g.Standbys {
		if s.Ready {
			ready = append(ready, s.Node)
		}
	}
	text := g.State + " on " + g.Owner
	if t := x.trouble(); t != nil && g.State == "online" {
		text += ", but " + t.Name + " is not well"
	}
	if len(ready) == 0 {
		return text + "; no other node can take it over"
	}
	return text + "; " + strings.Join(ready, " or ") + " can take it over"
}

// trouble is a resource on the owner that is not as it should be, if possible one that clients need; nil: all are.
func (x explainer) trouble() (found *api.ResourceStatus) {
	for i, r := range x.g.Resources {
		if r.Node == x.g.Owner && !x.g.Offline && (r.IsFailing() || r.Health == cluster.HealthStarting || stoppedByHand(r)) &&
			(found == nil || found.Optional) {
			found = &x.g.Resources[i]
		}
	}
	return found
}

// stoppedByHand reports whether somebody has stopped a resource without the cluster.
func stoppedByHand(r api.ResourceStatus) bool {
	return r.State == cluster.StateOffline && strings.HasPrefix(r.Detail, "stopped manually")
}

// story is the event that explains the present: the newest one of a trouble that goes on, of an outage, and of a change
// of owner; nil: the history has none of them.
func (x explainer) story() *cluster.Event {
	var last *cluster.Event
	m := x.g.Move
	if m != nil {
		last = &cluster.Event{Seq: m.Seq, Time: m.Time, Kind: string(cluster.CmdAssign), Group: m.Group, From: m.From,
			To: m.To, Reason: m.Reason}
	}
	if x.g.Outage != nil { // since the move
		last = x.g.Outage
	}
	ended := map[string]bool{} // troubles of nodes
	for i := len(x.events) - 1; i >= 0; i-- {
		e := &x.events[i]
		if last != nil && e.Seq <= last.Seq {
			break
		}
		quarantined := slices.Contains(x.node(e.Node).Flags, api.FlagQuarantine)
		told := !quarantined && x.ofMove(e) && last.IsFailover()
		subject := e.Kind + string(e.Reason.Rule) + e.Node
		if e.Reason.Cause == cluster.CauseReady {
			ended[subject] = true
		} else if x.lasts(e, ended[subject] && !quarantined) && !told {
			return e
		}
	}
	return last
}

// ofMove reports whether an event tells more about the node whose failure or stop has just moved the group.
func (x explainer) ofMove(e *cluster.Event) bool {
	m := x.g.Move
	return m != nil && (m.Reason.IsFailure() || m.Reason.Rule == cluster.RuleNodeLeaving) && m.From == e.Node &&
		e.Time.Sub(m.Time) < time.Minute && !x.g.Why.Everywhere
}

// untold is the trouble of the owner as an event, if the story is about something else; nil: it is not. The history
// tells a trouble only when it has lasted for a while.
func (x explainer) untold(story *cluster.Event) *cluster.Event {
	t, m := x.trouble(), x.g.Move
	if t == nil || t.Optional { // a note of the group names that one
		return nil
	}
	e := &cluster.Event{Seq: math.MaxUint64, Time: t.Since, Group: x.g.Name, Node: t.Node, Reason: cluster.Reason{
		Rule: cluster.RuleObserved, Message: catalog.Quote(fmt.Sprintf("%s on %s: %s", t.Name, t.Node, t.Detail))}}
	over := story == x.g.Outage || m != nil && m.Done && story.Seq == m.Seq // all was online then
	switch later := t.Since.After(story.Time); {
	case t.Health == cluster.HealthStarting:
		if !over || !later || t.State != cluster.StateOnlinePending { // a part of the story, or only its agent is new
			return nil
		}
		e.Reason.Message = catalog.Quote(fmt.Sprintf("%s on %s was started again, and is not ready yet", t.Name, t.Node))
	case later && t.State != cluster.StateOnline:
	case later, over:
		e.Time = time.Time{} // it still runs, and its state says nothing of when its probes began to fail
	default:
		return nil
	}
	return e
}

// newest is the newest event of that kind; nil: there is none.
func (x explainer) newest(is func(e *cluster.Event) bool) *cluster.Event {
	for i := len(x.events) - 1; i >= 0; i-- {
		if is(&x.events[i]) {
			return &x.events[i]
		}
	}
	return nil
}

// lasts reports whether an event is about a trouble of the group that goes on; back: it has ended since, on its node.
func (x explainer) lasts(e *cluster.Event, back bool) bool {
	switch {
	case e.Kind == string(cluster.CmdNodeSeen):
		return !back
	case e.Group != x.g.Name:
		return false
	case e.Reason.Rule == cluster.RuleStandby: // one that serves like the owner is as important when it has ended
		return !back || x.g.Why.Everywhere
	case e.Reason.Rule == cluster.RuleConflict, e.Reason.Rule == cluster.RuleVIPUnreachable:
		return slices.ContainsFunc(x.st.Warnings, func(w string) bool { return strings.Contains(w, e.Reason.Message.String()) })
	case e.Kind == string(cluster.CmdGroupFailed):
		return x.g.BackingOff
	case e.Kind == string(cluster.CmdGroupAdmin): // of a resource: the whole group would have left its owner
		return e.Reason.Rule == cluster.RuleOffline && x.g.State == api.GroupOffline && x.g.Owner != ""
	}
	return e.Reason.Cause == cluster.CauseDown && x.trouble() != nil && !firstStart(e)
}

func (x explainer) node(name string) api.NodeStatus {
	n, _ := x.st.FindNode(name)
	return n
}

// more is the evidence that other events have of the story: who ordered it, the last words of what failed, and what a
// lost node said when it was back.
func (x explainer) more(story *cluster.Event) []string {
	rule, node := story.Reason.Rule, cmp.Or(story.From, story.Node)
	ordered := rule == cluster.RuleDrain || rule == cluster.RuleOffline || rule == cluster.RuleOnline
	failed := slices.ContainsFunc(append([]string{story.Reason.Message.String()}, catalog.Strings(story.Reason.Evidence)...),
		func(s string) bool { return strings.Contains(s, "exit status") })
	lost := rule == cluster.RuleNodeLost || story.Kind == string(cluster.CmdNodeSeen)
	e := x.newest(func(e *cluster.Event) bool {
		switch cluster.CommandKind(e.Kind) {
		case cluster.CmdAdmin:
			return ordered && e.Node == node && e.Seq < story.Seq
		case cluster.CmdGroupAdmin:
			return ordered && e.Group == story.Group && e.Seq < story.Seq
		case cluster.CmdNote:
			return failed && e.Reason.Rule == cluster.RuleDiagnostics && len(e.Reason.Evidence) == 0 && e.Group == x.g.Name &&
				(node == "" || e.Node == node) ||
				lost && e.Reason.Rule == cluster.RuleObserved && e.Reason.Cause != cluster.CauseReady && e.Node == node &&
					e.Seq > story.Seq
		}
		return false
	})
	switch {
	case e == nil:
		return nil
	case e.Kind == string(cluster.CmdNote):
		return []string{e.Reason.Message.String()}
	}
	return catalog.Strings(e.Reason.Evidence)
}

// unrepeated leaves out of texts what a service did meanwhile, if others have it.
func unrepeated(texts, others []string) []string {
	for i, text := range texts {
		if before, what, _ := strings.Cut(text, "diagnosis: "); strings.Contains(strings.Join(others, "\n"), what) {
			texts[i] = before
		}
	}
	return texts
}
