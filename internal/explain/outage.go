package explain

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// outage says how long clients were not served the last time, or since when they are not.
func (x explainer) outage(story *cluster.Event) string {
	m := x.g.Move
	switch {
	case x.g.Offline:
		return since(x.g.Since) + ", on purpose"
	case x.g.State != api.GroupOnline && x.g.State != api.GroupPartial && !x.g.IsAvailable():
		return since(x.failing()) + ", and it goes on"
	case x.trouble() != nil && !x.trouble().Optional:
		if u := (cluster.State{Events: x.events}).OpenIncidents()[x.g.Name]; u.Impact() == cluster.ImpactOutage && !u.Moved {
			return "clients reach it, but may get errors, since before " + timefmt.Timestamp(u.Time)
		}
		return "clients reach it, but may get errors"
	case story.Reason.Rule == cluster.RuleConflict:
		return "some clients reach the other machine instead"
	case story.Reason.Rule == cluster.RuleVIPUnreachable:
		return "clients may not reach it, since up to a minute before " + timefmt.Timestamp(story.Time)
	case m != nil && story.Seq > m.Seq && story != x.g.Outage && !x.ofMove(story):
		if former := x.former(); former != noOutage {
			return "none because of this; the newest one: " + former
		}
		return noOutage
	case story == x.g.Outage:
		return x.ended()
	}
	return x.former()
}

const noOutage = "none is in the history"

// ended says when the outage was that has ended on the present owner. The history tells its start some seconds late,
// and so it tells an end that no resource has reported.
func (x explainer) ended() string {
	end := x.g.Outage
	var first *cluster.Event
	for i, e := range slices.Backward(x.events) {
		if e.Seq >= end.Seq || e.Group != end.Group {
			continue
		}
		if e.Impact() == cluster.ImpactResolved || e.ChangesOwner() {
			break
		}
		if e.Impact() == cluster.ImpactOutage {
			first = &x.events[i]
		}
	}
	if first == nil || end.Reason.Cause != cluster.CauseServed { // the others name their length
		return "it ended at " + timefmt.Timestamp(end.Time)
	}
	return fmt.Sprintf("it began before %s, and ended before %s", timefmt.Timestamp(first.Time), timefmt.Timestamp(end.Time))
}

// former describes the newest outage that has ended.
func (x explainer) former() string {
	m := x.g.Move
	switch {
	case x.g.Outage != nil:
		return x.ended() + ": " + x.g.Outage.Reason.Message.String()
	case m == nil || m.To == "" || x.g.Why.Everywhere:
		return noOutage
	}
	if e := x.unservedBefore(m); e != nil && (m.From == "" || m.Time.Sub(e.Time) > m.Downtime()) {
		d := m.Time.Sub(e.Time)
		if m.From == "" {
			d += m.Downtime()
		}
		purpose := ""
		if e.Reason.Rule == cluster.RuleOffline {
			purpose = " on purpose"
		}
		return fmt.Sprintf("at least %s%s, until it went to %s at %s; before that: %s", timefmt.Duration(d), purpose, m.To,
			timefmt.Timestamp(m.Time), e.Reason.Message.String())
	}
	if m.From == "" {
		return noOutage
	}
	took, d := "not measured", m.Downtime()
	if x.started != nil { // the address may have come before the service
		d = max(d, x.started.Time.Sub(m.Time))
	}
	switch {
	case d >= shortest && m.Partial:
		took = "at least " + timefmt.Duration(d)
	case d >= shortest:
		took = "about " + timefmt.Duration(d)
	case d > 0 && !m.Partial:
		took = "less than " + shortest.String()
	}
	if m.From == m.To {
		return fmt.Sprintf("%s, at %s, when it was to leave %s and stayed", took, timefmt.Timestamp(m.Time), m.From)
	}
	return fmt.Sprintf("%s, at %s, when it went from %s to %s", took, timefmt.Timestamp(m.Time), m.From, m.To)
}

// unservedBefore is the oldest event since which the group was not served until a move; nil: the history has none.
func (x explainer) unservedBefore(m *api.Move) (first *cluster.Event) {
	removed := map[string]*cluster.Event{}
	ownerless, lost := m.From == "", false
	for i, e := range slices.Backward(x.events) {
		switch {
		case e.Seq >= m.Seq:
			lost = e.Kind == string(cluster.CmdTakeover) // which is measured from the last heartbeat
		case e.Kind == string(cluster.CmdRemoveNode):
			removed[e.Node] = &x.events[i]
		case e.Group != m.Group:
		case e.Impact() == cluster.ImpactResolved:
			return first
		case e.ChangesOwner() && ownerless:
			if e.To != "" { // by force, which has no event of the group
				return cmp.Or(first, removed[e.To])
			}
			first, ownerless = &x.events[i], false
		case e.ChangesOwner(): // the end of what was before it is told late, or never
			return first
		case e.Impact() == cluster.ImpactOutage, lost && e.Kind == string(cluster.CmdRelease):
			first = &x.events[i]
		}
	}
	return first
}

// down is since when something of the group is not online on its owner; zero: all of it is.
func (x explainer) down() (since time.Time) {
	for _, r := range x.g.Resources {
		if r.Node == x.g.Owner && r.State != cluster.StateOnline && (since.IsZero() || r.Since.Before(since)) {
			since = r.Since
		}
	}
	return since
}

// failing is when the failures began that have not ended yet.
func (x explainer) failing() time.Time {
	began, down := x.g.Since, x.down()
	if down.After(began) {
		began = down
	}
	taken := false // from a lost owner, which served until then
	for _, e := range slices.Backward(x.events) {
		switch {
		case down.IsZero() && e.Kind == string(cluster.CmdNodeSeen) && e.Node == x.g.Owner &&
			e.Reason.Cause != cluster.CauseReady:
			return e.Time // the owner is lost, and served until then, whatever became of the owners before it
		case e.Group != x.g.Name:
		case taken && e.ChangesOwner():
			return began
		case e.IsFailover(), e.Reason.Cause == cluster.CauseDown, e.Kind == string(cluster.CmdGroupFailed):
			// what has not served for a while has not served in between either
			if down.Sub(e.Time) > time.Second && e.Reason.Cause != cluster.CauseDown {
				return began
			}
			if e.Time.Before(began) {
				began = e.Time
			}
			taken = taken || e.Kind == string(cluster.CmdTakeover)
		case e.ChangesOwner(), e.Reason.Cause == cluster.CauseOutage, e.Kind == string(cluster.CmdGroupRecovered):
			return began
		}
	}
	return began
}

// shortest is the shortest outage of which a figure says anything.
const shortest = 10 * time.Millisecond
