package forecast

import (
	"fmt"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// story is what is worth telling, from the first event on.
type story struct {
	began   time.Duration // 0: the cluster still settles
	newest  time.Duration // when the newest step happened
	told    []Step
	touched bool // somebody may be served, or not, since the newest look
	groups  []*group
}

// group is what its clients notice.
type group struct {
	cluster.GroupPolicy
	from   string
	down   time.Duration // since when it does not serve; 0: it does
	outage time.Duration // in all
	starts bool          // a service has started meanwhile
}

func (w *world) group(name string) *group {
	if i := slices.IndexFunc(w.groups, func(g *group) bool { return g.Name == name }); i >= 0 {
		return w.groups[i]
	}
	return nil
}

// begin ends the time in which nothing has happened yet.
func (w *world) begin() {
	w.began, w.newest = w.now, w.now
	for _, g := range w.truth.Policy.Groups {
		w.groups = append(w.groups, &group{GroupPolicy: g, from: w.truth.Groups[g.Name].Owner})
	}
	w.touched = true
}

func (w *world) tell(text, why string) {
	if w.began > 0 {
		w.told, w.newest = append(w.told, Step{At: w.now - w.began, Text: text, Why: why}), w.now
	}
}

// recorded is an event of the cluster's history.
func (w *world) recorded(e cluster.Event) {
	if w.began > 0 {
		w.told, w.newest = append(w.told, Step{At: w.now - w.began, Event: &e}), w.now
	}
}

// look notes whose clients are served now.
func (w *world) look() {
	if !w.touched {
		return
	}
	w.touched = false
	for _, g := range w.groups {
		switch node := w.serving(g.GroupPolicy); {
		case node == "" && g.down == 0:
			g.down = w.now
		case node != "" && g.down > 0:
			if lasted := w.now - g.down; lasted > 0 {
				g.outage += lasted
				w.tell(fmt.Sprintf("%s serves the clients of group %s again, after %s", node, g.Name, timefmt.Duration(lasted)), "")
			}
			g.down = 0
		}
	}
}

// serving is the node at which clients get all of a group that they need; empty: none. Nobody waits for one that is
// wanted offline.
func (w *world) serving(g cluster.GroupPolicy) string {
	gs := w.truth.Groups[g.Name]
	if gs.Offline {
		return "no node"
	}
	for _, name := range w.names {
		n, serves := w.nodes[name], len(g.Resources) > 0
		for _, r := range g.Resources {
			if t := n.of[key{g.Name, r.Name}]; t == nil || g.IsWantedOnline(gs, r.Name) && !g.IsOptional(r) && !t.serves() {
				serves = false
				break
			}
		}
		if serves {
			return name
		}
	}
	return ""
}

// served reports whether every group is.
func (w *world) served() bool {
	return !slices.ContainsFunc(w.truth.Policy.Groups, func(g cluster.GroupPolicy) bool { return w.serving(g) == "" })
}

// calm reports whether nothing is left that could still be noticed or restarted.
func (w *world) calm() bool {
	for _, name := range w.names {
		for _, t := range w.nodes[name].things {
			if t.hangs || t.broken || slices.ContainsFunc(t.calls, func(c *call) bool { return !c.over }) {
				return false
			}
		}
	}
	return w.served() && (w.leader != nil || !w.majority())
}

// result is the whole story.
func (w *world) result() Result {
	out := Result{Steps: []Step{}, Groups: []Outcome{}, Notes: slices.Concat(w.starting(), w.notes)}
	for i, s := range w.told {
		again := slices.IndexFunc(out.Steps, func(o Step) bool {
			return s.Event == nil && o.Text == s.Text && o.Why == s.Why
		})
		switch {
		case again >= 0:
			out.Steps[again].Again++
		case s.Event == nil || !begins(*s.Event, w.told[i+1:]):
			out.Steps = append(out.Steps, s)
		}
	}
	for _, g := range w.groups {
		owner := w.truth.Groups[g.Name].Owner
		if g.down > 0 {
			g.outage += w.now - g.down
		}
		if g.outage > 0 || owner != g.from {
			out.Groups = append(out.Groups, Outcome{Group: g.Name, From: g.from, Owner: owner, Outage: g.outage,
				Down: g.down > 0, Starts: g.starts && w.starts(g.Name) == 0})
		}
	}
	for _, g := range w.truth.Policy.Groups {
		if g.RunsEverywhere() && len(out.Steps) > 0 {
			out.Notes = append(out.Notes, fmt.Sprintf("what clients of group %s notice depends on the web server in front: "+
				"who has a session on the node that fails waits until httpd leaves it, and logs in again; "+
				"if the only httpd is on that node, nobody is served", g.Name))
		}
	}
	if w.leader == nil {
		out.Notes = append(out.Notes, "there is no majority of the voters: nothing can be decided, and no group is served "+
			"once the lease of its owner has ended; only what runs on every node goes on")
	}
	return out
}

// begins reports whether an event is the first half of a change of owner that is told later.
func begins(e cluster.Event, later []Step) bool {
	return e.Kind == string(cluster.CmdRelease) && slices.ContainsFunc(later, func(s Step) bool {
		return s.Event != nil && s.Event.Group == e.Group && s.Event.ChangesOwner()
	})
}
