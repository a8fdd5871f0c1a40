package runner

import (
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

// PhaseTimer measures this node's share of a change of owner: how long it took to detect a failure, to release a group
// and to bring one online. The durations are reported for administrators and benchmarks, and affect no decision. Both
// exported fields are required. A PhaseTimer is safe for concurrent use.
type PhaseTimer struct {
	Node  string // the name of this node
	Clock clock.Clock

	lastEvent atomic.Uint64 // sequence number of the latest event seen

	mu      sync.Mutex
	enabled bool
	groups  map[string]*measurement
}

// measurement covers the latest change of owner of one group.
type measurement struct {
	durations cluster.NodeDurations
	releasing bool      // this node releases the group instead of acquiring it
	decidedAt time.Time // when the decision arrived here; zero if there is only a fault so far
	downSince time.Time // since when the group has been down on this node as its owner, or zero
}

// announcer is the driver of a virtual IP.
type announcer interface {
	// StartTimes describes the latest start: when the address became reachable, when it was announced, and how many
	// clients of a lost owner were sent a tickle ACK.
	StartTimes() (epoch uint64, opened, announced time.Time, tickled int)
}

// Enable starts the measurements. Call it when the node has caught up, so that replayed events are not measured.
func (p *PhaseTimer) Enable() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.enabled {
		p.enabled = true
		p.groups = map[string]*measurement{}
	}
}

// ObserveState must be called for each applied state. It returns the state's latest event if that event is new.
func (p *PhaseTimer) ObserveState(st cluster.State) (event cluster.Event, isNew bool) {
	if len(st.Events) == 0 {
		return event, false
	}
	previous := p.lastEvent.Swap(st.Seq)
	if previous == st.Seq {
		return event, false
	}
	event = st.Events[len(st.Events)-1]
	p.startMeasurement(event)
	return event, true
}

// startMeasurement starts the clock if the event moves a group from or to this node.
func (p *PhaseTimer) startMeasurement(event cluster.Event) {
	releasing := event.Kind == string(cluster.CmdRelease) && event.From == p.Node
	acquiring := event.ChangesOwner() && event.To == p.Node
	if !releasing && !acquiring {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.enabled {
		return
	}
	m := &measurement{durations: cluster.NodeDurations{Epoch: event.Epoch}, releasing: releasing, decidedAt: p.Clock()}
	if previous := p.groups[event.Group]; releasing && previous != nil && !previous.downSince.IsZero() {
		m.durations.Downtime = m.decidedAt.Sub(previous.downSince)
	}
	p.groups[event.Group] = m
}

// AddToReport completes the phases that the report shows to be finished, and adds all durations to the report.
// downSince is Set.DownSince.
func (p *PhaseTimer) AddToReport(report cluster.Report, st cluster.State, runners []*Runner,
	downSince func(group string) time.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.enabled {
		return
	}
	for _, g := range st.Policy.Groups {
		groupReport, ok := report.Groups[g.Name]
		if !ok {
			continue
		}
		gs := st.Groups[g.Name]
		isDown := !downSince(g.Name).IsZero()
		m := p.groups[g.Name]
		if m == nil {
			if !isDown {
				continue
			}
			m = &measurement{}
			p.groups[g.Name] = m
		}
		m.downSince = downSince(g.Name)
		online := allOnline(g, gs, groupReport)

		now := p.Clock()
		ownsEpoch := gs.Owner == p.Node && gs.Epoch == m.durations.Epoch
		switch {
		case m.awaitsRelease() && groupReport.Released >= m.durations.Epoch:
			m.durations.Released = now.Sub(m.decidedAt)
		case m.awaitsAcquisition() && ownsEpoch && online:
			m.measureAcquisition(runners, g.Name, now)
		}
		groupReport.Phases = m.durations
		report.Groups[g.Name] = groupReport
	}
}

func (m *measurement) awaitsRelease() bool { return m.releasing && m.durations.Released == 0 }

func (m *measurement) awaitsAcquisition() bool {
	return !m.releasing && !m.decidedAt.IsZero() && m.durations.Acquired == 0
}

// measureAcquisition splits the time since the decision at the instants when the group's last virtual IP became
// reachable and was announced.
func (m *measurement) measureAcquisition(runners []*Runner, group string, now time.Time) {
	lastOpened := m.decidedAt
	var lastAnnounced time.Time
	m.durations.Tickled = 0
	for _, r := range runners {
		vip, ok := r.cfg.Driver.(announcer)
		if !ok || r.cfg.Group != group {
			continue
		}
		epoch, opened, announced, tickled := vip.StartTimes()
		if epoch == m.durations.Epoch {
			m.durations.Tickled += tickled
		}
		if opened.After(lastOpened) {
			lastOpened, lastAnnounced = opened, announced
		}
	}
	if lastAnnounced.Before(lastOpened) { // No address was added for this epoch, or its announcement failed.
		m.durations.Acquired = now.Sub(m.decidedAt)
		return
	}
	m.durations.Acquired = lastOpened.Sub(m.decidedAt)
	m.durations.Announced = lastAnnounced.Sub(lastOpened)
	m.durations.Online = now.Sub(lastAnnounced)
}

// allOnline reports whether every resource of the group is online, apart from those that were taken offline.
func allOnline(g cluster.GroupPolicy, gs cluster.GroupState, report cluster.GroupReport) bool {
	for _, res := range g.Resources {
		if !gs.OfflineResources[res.Name] && report.Resources[res.Name].State != cluster.StateOnline {
			return false
		}
	}
	return true
}
