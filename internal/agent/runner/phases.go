package runner

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

// PhaseTimer measure this node's part in changes of owner, by its own clock: how long it took to detect a failure, to
// release a group and to acquire one. The times go with the next report, for administrators and benchmarks
// (phases.Took). Nothing waits for them and no decision depends on them. Both exported fields are required.
type PhaseTimer struct {
	Node  string // this one
	Clock clock.Clock

	newest atomic.Uint64 // event

	mu   sync.Mutex
	live bool // this process has the decisions from before its start: only then is an entry new
	of   map[string]*ownPart
}

// ownPart is this node's part in the newest change of one group.
type ownPart struct {
	cluster.NodeDurations
	gives  bool      // it releases the group; else it acquires it
	begun  time.Time // when the decision was seen here
	failed time.Time // names the trouble that Detected belongs to
	ill    time.Time // since when the group has not served here, as its owner; zero: it serves
}

// announcer is a driver that reports when its newest start had the resource reachable and announced, and how many
// clients of a lost owner it tickled.
type announcer interface {
	Moments() (epoch uint64, opened, announced time.Time, tickled int)
}

// ObserveState notes the newest event of a state that was just applied. It returns the event, and false if that was seen
// before.
func (p *PhaseTimer) ObserveState(st cluster.State) (e cluster.Event, news bool) {
	if len(st.Events) == 0 || st.Seq == p.newest.Swap(st.Seq) {
		return e, false
	}
	e = st.Events[len(st.Events)-1]
	p.seen(e)
	return e, true
}

func (p *PhaseTimer) seen(e cluster.Event) {
	gives := e.Kind == string(cluster.CmdRelease) && e.From == p.Node
	if !gives && !(e.ChangesOwner() && e.To == p.Node) {
		return
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.live {
		return
	}
	o := &ownPart{NodeDurations: cluster.NodeDurations{Epoch: e.Epoch}, gives: gives, begun: p.Clock()}
	if before := p.of[e.Group]; gives && before != nil && !before.ill.IsZero() {
		o.Downtime = o.begun.Sub(before.ill)
	}
	p.of[e.Group] = o
}

// Enable makes events count from now on. Call it when this process has the decisions from before its start.
func (p *PhaseTimer) Enable() {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.live {
		p.live, p.of = true, map[string]*ownPart{}
	}
}

// AddToReport adds the times to the next report.
func (p *PhaseTimer) AddToReport(report cluster.Report, st cluster.State, all []*Runner) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if !p.live {
		return
	}
	ill := map[string]cluster.GroupPolicy{}
	for _, g := range st.Policy.Groups {
		r, ok := report.Groups[g.Name]
		o, gs := p.of[g.Name], st.Groups[g.Name]
		well := gs.Owner != p.Node || g.IsUp(gs, r)
		if !ok || o == nil && r.Fault == cluster.FaultNone && well {
			continue
		}
		if o == nil {
			o = &ownPart{}
			p.of[g.Name] = o
		}
		now := p.Clock()
		o.detected(all, g.Name, r, now)
		if well || allOnline(g, gs, r) { // else it goes on, also while a runner is replaced or the address has yet to come
			o.ill = time.Time{}
		}
		if !well {
			ill[g.Name] = g
		}
		switch {
		case o.gives && o.Released == 0 && r.Released >= o.Epoch:
			o.Released = now.Sub(o.begun)
		case !o.gives && o.Acquired == 0 && gs.Owner == p.Node && gs.Epoch == o.Epoch && !o.begun.IsZero() &&
			allOnline(g, gs, r):
			o.acquired(all, g.Name, now)
		}
		r.Phases = o.NodeDurations
		report.Groups[g.Name] = r
	}
	p.unserved(ill, st, all)
}

// detected is how long the detection of the reported failure took.
func (o *ownPart) detected(all []*Runner, group string, r cluster.GroupReport, now time.Time) {
	if r.Fault == cluster.FaultNone {
		o.Detected, o.failed = 0, time.Time{}
		return
	}
	i := slices.IndexFunc(all, func(one *Runner) bool { return one.Group == group && one.Resource.Name == r.Resource })
	if i < 0 {
		return
	}
	if sign, failed := all[i].signs(); !failed.Equal(o.failed) && !sign.IsZero() {
		o.failed, o.Detected = failed, max(1, now.Sub(sign))
	}
}

// unserved notes since when the ill groups have not served. What their clients do not need does not count.
func (p *PhaseTimer) unserved(ill map[string]cluster.GroupPolicy, st cluster.State, all []*Runner) {
	for _, r := range all {
		g := ill[r.Group]
		if res, ok := g.Resource(r.Resource.Name); !ok || g.IsOptional(res) || !g.IsWantedOnline(st.Groups[r.Group], res.Name) {
			continue
		}
		r.mu.Lock()
		since := r.machine.UnavailableSince()
		r.mu.Unlock()
		if o := p.of[r.Group]; !since.IsZero() && (o.ill.IsZero() || since.Before(o.ill)) {
			o.ill = since
		}
	}
}

// acquired splits the time since the assignment at the moments that the group's addresses noted.
func (o *ownPart) acquired(all []*Runner, group string, now time.Time) {
	open, told := o.begun, time.Time{}
	o.Tickled = 0
	for _, r := range all {
		a, ok := r.Driver.(announcer)
		if !ok || r.Group != group {
			continue
		}
		epoch, opened, announced, clients := a.Moments()
		if epoch == o.Epoch {
			o.Tickled += clients
		}
		if opened.After(open) {
			open, told = opened, announced
		}
	}
	if told.Before(open) { // no address of this group was added for the epoch, or it could not be announced
		o.Acquired = now.Sub(o.begun)
		return
	}
	o.Acquired, o.Announced, o.Online = open.Sub(o.begun), told.Sub(open), now.Sub(told)
}

// allOnline reports whether all of a group runs on its owner.
func allOnline(g cluster.GroupPolicy, gs cluster.GroupState, r cluster.GroupReport) bool {
	for _, res := range g.Resources {
		if !gs.OfflineResources[res.Name] && r.Resources[res.Name].State != cluster.StateOnline {
			return false
		}
	}
	return true
}

// signs returns the first sign of the newest trouble, and an instant that names the trouble.
func (r *Runner) signs() (sign, trouble time.Time) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.machine.FailureTimes()
}

// AddStartTimes completes the report for groups that have not been served since there was no majority: their event tells how
// long the newest starts took. What was not started since then went on all the time, whatever this process has seen.
// The leader may judge by the same report that tells it of that time, so the report does not wait for its decision.
func AddStartTimes(report cluster.Report, st cluster.State, all []*Runner) {
	own := report.Leaderless
	untold := own.Since.After(st.QuorumLoss.Since)
	for _, r := range all {
		dark := st.Groups[r.Group].QuorumLoss
		if dark == nil && untold {
			dark = &cluster.QuorumLoss{Since: own.Since}
		}
		rr, ok := report.Groups[r.Group].Resources[r.Resource.Name]
		if dark == nil || !ok {
			continue
		}
		r.mu.Lock()
		begun, took := r.machine.LastStart()
		r.mu.Unlock()
		if rr.StartDuration = took; begun.IsZero() || r.Clock().Sub(begun) > time.Since(dark.Since) {
			rr.Since, rr.StartDuration = time.Time{}, 0
		}
		report.Groups[r.Group].Resources[r.Resource.Name] = rr
	}
}
