package runner

import (
	"slices"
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
	failureAt time.Time // identifies the failure that durations.Detected belongs to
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
func (p *PhaseTimer) AddToReport(report cluster.Report, st cluster.State, runners []*Runner) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.enabled {
		return
	}
	downGroups := map[string]cluster.GroupPolicy{}
	for _, g := range st.Policy.Groups {
		groupReport, ok := report.Groups[g.Name]
		if !ok {
			continue
		}
		gs := st.Groups[g.Name]
		isDown := gs.Owner == p.Node && !g.IsUp(gs, groupReport)
		m := p.groups[g.Name]
		if m == nil {
			if !isDown && groupReport.Fault == cluster.FaultNone {
				continue
			}
			m = &measurement{}
			p.groups[g.Name] = m
		}
		if isDown {
			downGroups[g.Name] = g
		}
		// The downtime continues while a runner is being replaced or the address is still missing.
		online := allOnline(g, gs, groupReport)
		if !isDown || online {
			m.downSince = time.Time{}
		}

		now := p.Clock()
		m.measureDetection(runners, g.Name, groupReport, now)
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
	p.updateDownSince(downGroups, st, runners)
}

func (m *measurement) awaitsRelease() bool { return m.releasing && m.durations.Released == 0 }

func (m *measurement) awaitsAcquisition() bool {
	return !m.releasing && !m.decidedAt.IsZero() && m.durations.Acquired == 0
}

// measureDetection measures the time from the first symptom of the reported fault to its first report.
func (m *measurement) measureDetection(runners []*Runner, group string, report cluster.GroupReport, now time.Time) {
	if report.Fault == cluster.FaultNone {
		m.durations.Detected = 0
		m.failureAt = time.Time{}
		return
	}
	i := slices.IndexFunc(runners, func(r *Runner) bool {
		return r.cfg.Group == group && r.cfg.Resource.Name == report.Resource
	})
	if i < 0 {
		return
	}
	r := runners[i]
	r.mu.Lock()
	firstSymptom, failureAt := r.machine.FailureTimes()
	r.mu.Unlock()
	if !firstSymptom.IsZero() && !failureAt.Equal(m.failureAt) {
		m.failureAt = failureAt
		m.durations.Detected = max(time.Nanosecond, now.Sub(firstSymptom))
	}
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

// updateDownSince sets the start of each group's downtime to the earliest outage of a resource that clients need.
func (p *PhaseTimer) updateDownSince(downGroups map[string]cluster.GroupPolicy, st cluster.State, runners []*Runner) {
	for _, r := range runners {
		g := downGroups[r.cfg.Group]
		res, ok := g.Resource(r.cfg.Resource.Name)
		if !ok || g.IsOptional(res) || !g.IsWantedOnline(st.Groups[g.Name], res.Name) {
			continue
		}
		m := p.groups[g.Name]
		r.mu.Lock()
		m.downSince = clock.Earliest(m.downSince, r.machine.UnavailableSince())
		r.mu.Unlock()
	}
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

// AddStartTimes adds to the report what the leader needs to compute the downtime after a loss of quorum. A resource
// that was started since the loss gets the duration of its start. For any other resource the time of its last state
// change is cleared: it kept running, even if this agent has only just seen it online.
func AddStartTimes(report cluster.Report, st cluster.State, runners []*Runner) {
	// The leader may evaluate the same report from which it learns of the loss, so the state may not have it yet.
	hasUnrecordedLoss := report.Leaderless.Since.After(st.QuorumLoss.Since)
	for _, r := range runners {
		loss := st.Groups[r.cfg.Group].QuorumLoss
		if loss == nil && hasUnrecordedLoss {
			loss = &cluster.QuorumLoss{Since: report.Leaderless.Since}
		}
		resourceReport, ok := report.Groups[r.cfg.Group].Resources[r.cfg.Resource.Name]
		if loss == nil || !ok {
			continue
		}
		r.mu.Lock()
		startedAt, duration := r.machine.LastStart()
		r.mu.Unlock()
		// The two instants are on different clocks, so only their ages can be compared.
		if startedAt.IsZero() || r.cfg.Clock().Sub(startedAt) > time.Since(loss.Since) {
			resourceReport.Since = time.Time{}
			duration = 0
		}
		resourceReport.StartDuration = duration
		report.Groups[r.cfg.Group].Resources[r.cfg.Resource.Name] = resourceReport
	}
}
