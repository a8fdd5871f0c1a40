package runner

import (
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// MoveTimer measures how long each move of a group to this node takes. Every node applies the whole log, so the new owner
// sees both ends of a move on its own clock, even if the leader changes. Both exported fields are required. A MoveTimer is
// safe for concurrent use.
type MoveTimer struct {
	Node  string // the name of this node
	Clock clock.Clock

	mu      sync.Mutex
	lastSeq uint64           // of the latest event seen
	groups  map[string]*move // nil until Enable is called
}

// move is the latest change of owner of one group.
type move struct {
	epoch     uint64    // in which this node owns the group
	decidedAt time.Time // zero if this process has not seen the release
	ownedAt   time.Time // zero during the release
	result    cluster.MeasuredMove

	heldBefore *cluster.HeldConnections // the group's totals in the first report of the epoch
	isComplete bool
}

// tickler is the driver of a virtual IP.
type tickler interface {
	// LastStart returns the epoch of the latest start, and how many clients of a lost owner were sent a tickle ACK.
	LastStart() (epoch uint64, tickled int)
}

// Enable starts the measurements. Call it when the node has caught up, so that replayed events are not measured.
func (t *MoveTimer) Enable() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.groups == nil {
		t.groups = map[string]*move{}
	}
}

// ObserveState must be called for each applied state.
func (t *MoveTimer) ObserveState(st cluster.State) {
	t.mu.Lock()
	defer t.mu.Unlock()
	isNew := st.Seq != t.lastSeq && len(st.Events) > 0
	t.lastSeq = st.Seq
	if !isNew || t.groups == nil {
		return
	}

	event, now := st.Events[len(st.Events)-1], t.Clock()
	switch {
	case event.Kind == string(cluster.CmdRelease):
		t.groups[event.Group] = &move{decidedAt: now}
	case event.ChangesOwner() && event.To == t.Node:
		m := &move{epoch: event.Epoch, ownedAt: now, result: cluster.MeasuredMove{Seq: event.Seq}}
		if release := t.groups[event.Group]; release != nil && release.ownedAt.IsZero() {
			m.decidedAt = release.decidedAt
		} else if event.Kind != string(cluster.CmdReleased) {
			m.decidedAt = now
		}
		t.groups[event.Group] = m
	case event.ChangesOwner():
		delete(t.groups, event.Group)
	}
}

// AddToReport completes the moves whose groups the report shows to be online, and adds their durations to the report.
func (t *MoveTimer) AddToReport(report cluster.Report, st cluster.State, runners []*Runner) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, g := range st.Policy.Groups {
		m, gs := t.groups[g.Name], st.Groups[g.Name]
		groupReport, reported := report.Groups[g.Name]
		if m == nil || !reported || m.ownedAt.IsZero() || gs.Epoch != m.epoch {
			continue
		}

		if m.heldBefore == nil {
			m.heldBefore = new(groupReport.Held)
		}
		if took := &m.result.Took; took.Start == 0 {
			if !allOnline(g, gs, groupReport) {
				continue
			}
			took.Start = max(time.Nanosecond, t.Clock().Sub(m.ownedAt)) // Zero would mean unknown.
			if !m.decidedAt.IsZero() {
				took.Total = m.ownedAt.Sub(m.decidedAt) + took.Start
			}
			took.Tickled = countTickled(runners, g.Name, m.epoch)
		}

		// The leader records the result only once, so it has to include the last connection that has waited.
		if !m.isComplete {
			if groupReport.Held.Waiting > 0 {
				continue
			}
			m.result.Took.Held, m.isComplete = groupReport.Held.Since(*m.heldBefore), true
		}
		groupReport.Move = m.result
		report.Groups[g.Name] = groupReport
	}
}

func countTickled(runners []*Runner, group string, epoch uint64) (total int) {
	for _, r := range runners {
		if vip, ok := r.cfg.Driver.(tickler); ok && r.cfg.Group == group {
			if started, tickled := vip.LastStart(); started == epoch {
				total += tickled
			}
		}
	}
	return total
}

// allOnline reports whether every resource that clients need is online, apart from those that were taken offline.
func allOnline(g cluster.GroupPolicy, gs cluster.GroupState, report cluster.GroupReport) bool {
	return !slices.ContainsFunc(g.Resources, func(res cluster.ResourcePolicy) bool {
		return !g.IsOptional(res) && !gs.OfflineResources[res.Name] && report.Resources[res.Name].State != cluster.StateOnline
	})
}
