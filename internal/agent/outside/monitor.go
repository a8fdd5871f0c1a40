// Package outside sends the HTTP and AJP probes of each group over the network, as a client would: to the virtual IP and
// to the own address of each node that runs a hot service. The probes on a service's own machine cannot detect a
// firewall or a missing route. This package only observes. cluster.Verify combines the observations of all nodes.
package outside

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/health"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/vip/conns"
)

const (
	interval      = 5 * time.Second
	retryInterval = time.Second // for a check that has stopped passing, so that its recovery is noticed soon
	// A check has failed after minFailures consecutive failures that last failureMargin longer than a tolerated pause,
	// and at least minFailureDuration.
	minFailures        = 3
	failureMargin      = 5 * time.Second
	minFailureDuration = 15 * time.Second

	// markDownTime is how long after a move the leader has normally marked a starting group as down.
	markDownTime = 3 * time.Second

	maxRunningChecks = 32
	// maxObservingMembers keeps the number of requests from growing with the square of the number of nodes.
	maxObservingMembers = 3
)

// Monitor makes this node's checks. Set the exported fields before calling a method.
type Monitor struct {
	Node     string
	State    func() cluster.State
	HasLease func() bool
	// IsUnready reports whether a node is known to report that its hot services for a group do not work.
	IsUnready func(node, group string) bool
	// ReportOf returns the latest report that this node has received from a node, if any.
	ReportOf func(node string) cluster.Report
	// Connections lists the connections to local addresses. See conns.Table.Accepted.
	Connections func([]netip.Addr) ([]conns.Conn, error)
	WatchClosed func() (conns.ClosedWatch, error) // see conns.Table.WatchClosed
	LastHeld    func(netip.Addr) time.Time        // see hold.State.LastHeld
	OnChange    func()                            // called when Observations or HasNewClients changes; must not block

	probes         atomic.Pointer[[]groupProbes]
	observations   atomic.Pointer[map[string][]cluster.Observation]
	withNewClients atomic.Pointer[map[string]bool]
}

// Configure selects the probes of a new configuration.
func (m *Monitor) Configure(c config.Cluster) {
	var all []groupProbes
	for _, g := range c.Groups {
		all = append(all, selectProbes(g))
	}
	m.probes.Store(&all)
}

// Observations returns the value of cluster.Report.Outside. The caller must not modify it.
func (m *Monitor) Observations() map[string][]cluster.Observation {
	if observations := m.observations.Load(); observations != nil {
		return *observations
	}
	return nil
}

// Run makes the checks until ctx is canceled.
func (m *Monitor) Run(ctx context.Context) { m.run(ctx, newSender) }

// trackedCheck is a check together with its history.
type trackedCheck struct {
	check
	send       sendFunc
	running    bool
	next       time.Time // when the check is due
	epoch      uint64    // the group's epoch to which the results for the service address belong
	epochSince time.Time // when this node first saw that epoch
	hasPassed  bool      // at any time since this agent started
	endpoint   string

	// worked means that the service address was reachable when last known, apart from the planned move on trial.
	worked bool
	// isOnTrial means that a planned move can still be undone, and isRecheck is cluster.Observation.IsRecheck.
	isOnTrial, isRecheck bool

	result       cluster.OutsideResult // empty while the check is not wanted
	passingSince time.Time
	failingSince time.Time
	failures     int
	failedAfter  time.Duration // from the start of the first of these failures until result became OutsideFailed
	firstLatency time.Duration // how long the first of these failures took
	latest       health.Result
	gotResponse  bool // one of these failures was a wrong response
}

// reset forgets the recent results, but not that the check has passed before.
func (c *trackedCheck) reset(result cluster.OutsideResult) {
	c.result, c.failures, c.next = result, 0, time.Time{}
}

// record adds the result of a check. failAfter is how long failures must last before they count.
func (c *trackedCheck) record(r health.Result, now time.Time, failAfter time.Duration) {
	outcome, hadFailed := r.Outcome, c.result == cluster.OutsideFailed
	c.latest = r
	c.next = now.Add(interval)
	hasLostName := c.hasPassed && classifyError(r) == cluster.CheckNameNotResolved
	switch {
	case outcome.Passed():
		if c.result != cluster.OutsidePassed {
			c.passingSince = now
		}
		c.result, c.hasPassed, c.failures = cluster.OutsidePassed, true, 0
		c.worked, c.isRecheck = true, false
	case !outcome.Failed() && !hasLostName:
		c.result, c.failures = cluster.OutsideSkipped, 0
	case !c.hasPassed && !c.isRecheck:
		c.result, c.failures = cluster.OutsideNeverPassed, 0
	default:
		if c.failures == 0 {
			c.failingSince, c.firstLatency, c.gotResponse = now, r.Latency, false
		}
		c.gotResponse = c.gotResponse || outcome == health.Wrong
		c.failures++
		if !hadFailed {
			c.failedAfter = now.Sub(c.failingSince) + c.firstLatency
		}
		c.result, c.next = cluster.OutsideFailing, now
		if c.failures >= minFailures && now.Sub(c.failingSince) >= failAfter {
			c.result = cluster.OutsideFailed
		}
	}

	isUnreachable := c.result == cluster.OutsideFailed || c.result == cluster.OutsideNeverPassed
	if isUnreachable && !c.isOnTrial {
		c.worked = false
	}
}

// completion is the outcome of one run of a check.
type completion struct {
	check    *trackedCheck
	epoch    uint64
	result   health.Result
	endpoint string
}

// loop is the state of Monitor.run.
type loop struct {
	*Monitor
	checks    []*trackedCheck // ordered by group, and the service address first
	running   int
	watches   map[string]*clientWatch        // by group
	leftovers map[string]map[conns.Conn]bool // by group that another node owns; see noteLeftovers
	closed    conns.ClosedWatch              // nil unless a group is watched

	plannedProbes *[]groupProbes // what checks was derived from
	plannedIndex  uint64
}

func (m *Monitor) run(ctx context.Context, newSender func() sendFunc) {
	var goroutines sync.WaitGroup
	defer goroutines.Wait()
	ticker := time.NewTicker(retryInterval)
	defer ticker.Stop()
	completions := make(chan completion, maxRunningChecks)
	l := loop{Monitor: m}
	defer l.stopWatchingClosed()
	for {
		select {
		case <-ctx.Done():
			return
		case done := <-completions:
			l.complete(done)
			if done.check.isOnTrial { // An administrator is waiting.
				l.publishObservations()
			}
		case <-ticker.C:
			st := m.State()
			l.plan(st)
			for _, c := range l.beginDueChecks(st) {
				if c.send == nil {
					c.send = newSender()
				}
				planned, epoch := c.check, c.epoch
				goroutines.Go(func() {
					result, endpoint := planned.run(ctx, c.send)
					completions <- completion{c, epoch, result, endpoint}
				})
			}
			l.publishObservations()
			l.watchClients(ctx, st)
		}
	}
}

// plan derives the checks from the configuration and the nodes. A check that stays the same keeps its history.
func (l *loop) plan(st cluster.State) {
	probes := l.probes.Load()
	if probes == nil || probes == l.plannedProbes && st.Index == l.plannedIndex {
		return
	}
	l.plannedProbes, l.plannedIndex = probes, st.Index
	previous := map[checkID]*trackedCheck{}
	for _, c := range l.checks {
		previous[c.id] = c
	}
	l.checks = nil
	members := st.PossibleOwners(cluster.GroupPolicy{})
	if slices.Index(members, l.Node) >= maxObservingMembers {
		return
	}
	for _, group := range *probes {
		for _, planned := range planChecks(group, st, l.Node) {
			c := previous[planned.id]
			delete(previous, planned.id)
			if c == nil {
				c = &trackedCheck{}
			}
			c.check = planned
			l.checks = append(l.checks, c)
		}
	}
}

// beginDueChecks marks the checks that are due as running and returns them. It resets those that are not wanted now.
func (l *loop) beginDueChecks(st cluster.State) (due []*trackedCheck) {
	now, hasLease := time.Now(), l.HasLease()
	isFailing := map[string]bool{} // by group, whether the service address has stopped passing
	for _, c := range l.checks {
		gs := st.Groups[c.id.group]
		isWanted := hasLease && !gs.Offline // Without a lease, this node is probably cut off.
		switch {
		case c.id.node == "":
			isWanted = isWanted && canCheckService(st, c.id.group, l.Node)
			if c.epoch != gs.Epoch {
				c.epoch, c.epochSince, c.isRecheck = gs.Epoch, now, c.worked
				c.reset("")
			}
			c.isOnTrial = gs.Recovery.Trial.From != ""
			c.isRecheck = c.isRecheck && c.isOnTrial
			if gs.Owner == l.Node {
				l.learnFromOtherNodes(c, st)
			}
			isFailing[c.id.group] = isFailing[c.id.group] || c.failures > 0
		case c.id.connects:
			isWanted = isWanted && isFailing[c.id.group]
		default: // Failures during a restart must not count against the service once it is ready.
			isWanted = isWanted && !l.IsUnready(c.id.node, c.id.group)
		}
		if !isWanted {
			c.reset("")
			continue
		}
		if c.result == "" {
			c.reset(cluster.OutsidePending)
		}
		if !c.running && !c.next.After(now) && !l.isStillStarting(c, st, now) {
			due = append(due, c)
		}
	}
	slices.SortStableFunc(due, func(a, b *trackedCheck) int { return a.next.Compare(b.next) })
	due = due[:min(len(due), maxRunningChecks-l.running)]
	for _, c := range due {
		c.running = true
	}
	l.running += len(due)
	return due
}

// isStillStarting reports whether a check would reach a cold group that has just moved, and that the leader has not marked as
// down yet. The new owner would hold the check, and count it as a client that gave up.
func (l *loop) isStillStarting(c *trackedCheck, st cluster.State, now time.Time) bool {
	if now.Sub(c.epochSince) >= markDownTime {
		return false
	}
	gs := st.Groups[c.id.group]
	policy, _ := st.Policy.Group(c.id.group)
	if !policy.NeedsColdStart() {
		return false
	}
	report, isKnown := l.ReportOf(gs.Owner).Groups[c.id.group]
	return isKnown && !cluster.AssessNode(policy, gs, gs.Owner, report).Availability.IsAvailable()
}

// learnFromOtherNodes updates trackedCheck.worked on the owner, which cannot make the check itself. Without a witness, it is
// the only node that can check the next owner.
func (l *loop) learnFromOtherNodes(c *trackedCheck, st cluster.State) {
	var hasPassed, hasFailed bool
	for _, o := range l.observationsOfOthers(st, c.id.group) {
		// This node may never have been able to reach the other ports of the group.
		isSameCheck := c.hasPassed || o.PassesAll || o.Endpoint == serviceEndpoint(c.probe)
		hasPassed = hasPassed || o.Result == cluster.OutsidePassed && isSameCheck
		hasFailed = hasFailed || o.Result == cluster.OutsideFailed || o.Result == cluster.OutsideNeverPassed
	}
	if hasPassed || hasFailed {
		c.worked = hasPassed
	}
}

// observationsOfOthers returns what the other nodes report about the service address of a group on its current owner.
func (l *loop) observationsOfOthers(st cluster.State, group string) (all []cluster.Observation) {
	for name, node := range st.Nodes {
		for _, o := range l.ReportOf(name).Outside[group] {
			if o.Node == "" && o.Epoch == st.Groups[group].Epoch && !node.Lost {
				all = append(all, o)
			}
		}
	}
	return all
}

// canCheckService reports whether a check of a group's service address from a node would say something about the
// network.
func canCheckService(st cluster.State, group, node string) bool {
	gs := st.Groups[group]
	hasAddress := gs.Owner == node || gs.Drain != nil && gs.Drain.Node == node // The node would connect to itself.
	return gs.Phase == cluster.PhaseOwned && !hasAddress && !st.IsGroupDown(group)
}

func (l *loop) complete(done completion) {
	c := done.check
	c.running = false
	l.running--
	if c.result == "" || c.epoch != done.epoch {
		return
	}
	c.endpoint = done.endpoint
	c.record(done.result, time.Now(), max(minFailureDuration, l.State().Policy.PauseTolerance+failureMargin))
}

// significance orders the results of the probes of one address. The last one that occurs is reported.
var significance = []cluster.OutsideResult{cluster.OutsideSkipped, cluster.OutsideNeverPassed, cluster.OutsidePassed,
	cluster.OutsidePending, cluster.OutsideFailing, cluster.OutsideFailed}

// publishObservations combines the checks into one observation for each address.
func (l *loop) publishObservations() {
	isReached := map[string]bool{} // by group, whether a check of the service address passes
	for _, c := range l.checks {
		isReached[c.id.group] = isReached[c.id.group] || c.id.node == "" && c.result == cluster.OutsidePassed
	}

	byGroup := map[string][]cluster.Observation{}
	for _, c := range l.checks {
		// A port that is closed on purpose must not delay the result after every move until its check has timed out.
		isExpectedToFail := c.id.node == "" && c.result == cluster.OutsidePending && !c.hasPassed && !c.isRecheck
		if c.result == "" || isExpectedToFail && isReached[c.id.group] {
			continue
		}
		observations := byGroup[c.id.group]
		if len(observations) == 0 || observations[len(observations)-1].Node != c.id.node {
			observations = append(observations, cluster.Observation{Node: c.id.node, Epoch: c.epoch})
			byGroup[c.id.group] = observations
		}
		c.addTo(&observations[len(observations)-1])
	}
	for group, observations := range byGroup { // order-free: each group has its own entry
		observations[0].PassesAll = observations[0].Node == "" && !slices.ContainsFunc(l.checks, func(c *trackedCheck) bool {
			return c.id.group == group && c.id.node == "" && c.result != cluster.OutsidePassed
		})
	}
	if !maps.EqualFunc(l.Observations(), byGroup, slices.Equal) {
		l.observations.Store(&byGroup)
		l.OnChange()
	}
}

// addTo merges the result of a check into the observation of its address.
func (c *trackedCheck) addTo(o *cluster.Observation) {
	if c.id.connects {
		o.Connects = c.result == cluster.OutsidePassed
		if o.Result == "" && c.result == cluster.OutsideSkipped {
			o.Result = c.result
		}
		return
	}
	o.IsRecheck = o.IsRecheck || c.isRecheck
	if slices.Index(significance, c.result) <= slices.Index(significance, o.Result) {
		return
	}
	*o = cluster.Observation{Node: o.Node, Epoch: o.Epoch, Connects: o.Connects, IsRecheck: o.IsRecheck, Result: c.result, Endpoint: c.endpoint}
	o.WrongResponse = c.result == cluster.OutsideFailed && c.gotResponse
	if c.id.node != "" {
		return
	}
	switch c.result {
	case cluster.OutsidePassed:
		o.Since = uint32(c.passingSince.Unix())
	case cluster.OutsideFailed:
		o.FailedAfter = uint32(c.failedAfter / time.Second)
		fallthrough
	case cluster.OutsideNeverPassed, cluster.OutsideSkipped:
		o.Error, o.HTTPStatus = classifyError(c.latest), uint32(c.latest.HTTPStatus)
	}
}
