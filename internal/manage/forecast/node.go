package forecast

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reconcile"
	"hacluster/internal/core/reporting"
	"hacluster/internal/core/scheduler"
	"hacluster/raft/votes"
)

// key identifies a resource.
type key struct{ group, resource string }

// node is a simulated server.
type node struct {
	sim           *simulation
	name          string
	up            bool
	unplugged     bool // the node's only network cable is disconnected
	storeUnusable bool // the real node reports that it cannot use the witness store
	boots         int
	resources     []*resource
	byKey         map[key]*resource
	abilities     cluster.Abilities // of the real node
	ownLease      time.Duration     // see Report.Bound
	agent         agent
}

// agent is the state of the agent process on a node. A reboot resets it.
type agent struct {
	state      cluster.State        // the node's copy of the replicated state
	heartbeats map[string]heartbeat // the latest heartbeat of each node
	lease      *lease.Machine
	scheduler  *scheduler.Leader
	reconciler *reconcile.Reconciler
	announcing map[string]reconcile.AnnounceRun // of the latest plan

	report        cluster.Report
	reportVersion int            // incremented whenever the report changes
	steps         []cluster.Step // entries for the history that the leader has not recorded yet

	inheritedLease  time.Time // resources may keep running without a lease until then
	needs           lease.Needs
	nextLeaseTick   time.Time // when the lease machine's timer fires
	leased          bool      // the lease was valid in the latest pass
	watchingLease   bool      // watchLeaseExpiry is active
	takeoverPending bool      // the previous owner of some group may still hold a lease

	witnessVote   *votes.WitnessVote // nil without a witness store
	witnessVoter  string             // the voter for which the node answers, or ""
	witnessReport cluster.WitnessReport
	leaderSeenAt  time.Time

	passDue bool
	passes  int // counts the passes, so that only the latest one's timer fires
}

// heartbeat is what a node remembers of a received heartbeat.
type heartbeat struct {
	received        scheduler.Heartbeat
	reportVersion   int
	applied         uint64
	respondingSince time.Time // since when the sender's heartbeats have arrived without a gap
}

// newNode returns a node in the condition that the initial cluster reports for it.
func newNode(sim *simulation, name string) *node {
	n := &node{sim: sim, name: name, up: true, byKey: map[key]*resource{}, abilities: cluster.Abilities{{Name: cluster.AbilityFilter}}}
	view, known := sim.initial.Nodes[name]
	if sim.initial.Nodes != nil {
		hasReported := known && view.LastSeen >= 0
		n.up = hasReported && view.LastSeen <= max(sim.initial.Timing.Suspect, time.Second)
		if hasReported {
			n.abilities, n.ownLease = view.Report.Abilities, view.Report.Bound
			n.storeUnusable = n.up && !view.Report.Witness.Reachable
		}
	}
	for _, g := range sim.initial.Groups {
		for _, settings := range g.Resources {
			r := newResource(n, g.Name, settings, view.Report.Groups[g.Name])
			n.resources = append(n.resources, r)
			n.byKey[key{g.Name, settings.Name}] = r
		}
	}
	return n
}

// startAgent creates an agent process that was started at the given time. An agent from before the forecast
// gets an inherited lease, so that its resources keep running until its first heartbeats are answered.
func (n *node) startAgent(since time.Time) {
	sim := n.sim
	n.boots++
	n.agent = agent{reconciler: reconcile.NewReconciler(n.name), leaderSeenAt: sim.clock()}
	timing := sim.initial.Timing
	// Without the filter, a lease cannot be shorter than the time that the kernel needs to remove an address.
	if !n.abilities.Has(cluster.AbilityFilter) && n.ownLease > timing.Lease {
		timing.Lease = n.ownLease
		timing.ExtendedLease = max(timing.ExtendedLease, n.ownLease)
	}
	if since.Before(sim.clock()) {
		n.agent.inheritedLease = sim.clock().Add(timing.Longest)
	}
	n.agent.heartbeats = map[string]heartbeat{}
	n.agent.lease = lease.NewMachine(n.name, strconv.Itoa(n.boots), timing, 0, since)
	n.agent.scheduler = scheduler.NewLeader(n.name, reporting.Report)
	for _, r := range n.resources {
		r.open()
	}
	n.applyState(sim.committed)
	n.startWitnessVote()
}

// isConnected reports whether the node exists, is powered on and has its network.
func (n *node) isConnected() bool { return n != nil && n.up && !n.unplugged }

// after schedules do to run after d, unless the node loses power before that.
func (n *node) after(d time.Duration, do func()) {
	boots := n.boots
	n.sim.after(d, func() {
		if n.up && n.boots == boots {
			do()
		}
	})
}

func (n *node) powerOff() {
	n.up = false
	for _, r := range n.resources {
		r.terminate()
		r.calls = nil
	}
	n.sim.updateLeadership()
}

// restore reconnects the node and boots it if it is off.
func (n *node) restore() {
	n.unplugged = false
	if !n.up {
		n.up = true
		n.startAgent(n.sim.clock())
	}
	n.applyState(n.sim.committed)
	n.notifyCarrierChange()
	n.sim.timeline.dirty = true
	n.sim.updateLeadership()
}

// notifyCarrierChange notifies the node's virtual IPs that the cable was connected or disconnected.
func (n *node) notifyCarrierChange() {
	for _, r := range n.resources {
		if r.cfg.Policy.Address {
			r.notifyChange()
		}
	}
}

// applyState delivers a newer replicated state to the node.
func (n *node) applyState(st cluster.State) {
	n.agent.state = st
	n.agent.takeoverPending = false
	for _, gs := range st.Groups {
		n.agent.takeoverPending = n.agent.takeoverPending || gs.TakeoverIndex > 0
	}
	n.stepLease(lease.Applied{State: st.Lease(n.name, true)})
	n.wakeReconciler()
}

// stepLease passes an event to the lease machine and carries out the effects. It returns the answer to a
// heartbeat.
func (n *node) stepLease(e lease.Event) *lease.Answer {
	sim := n.sim
	effects := n.agent.lease.Step(e, sim.clock())
	if effects.Heartbeat != nil {
		n.sendHeartbeat(*effects.Heartbeat)
	}
	if effects.LeaseChanged {
		n.handleLeaseChange()
	}
	if effects.ExpiredChanged {
		sim.wakeScheduler()
		if n.agent.witnessVote != nil {
			n.after(latency, n.stepWitnessVote)
		}
	}
	if !effects.Wake.Equal(n.agent.nextLeaseTick) {
		n.agent.nextLeaseTick = effects.Wake
		n.after(effects.Wake.Sub(sim.clock()), func() {
			if n.agent.nextLeaseTick.Equal(effects.Wake) {
				n.agent.nextLeaseTick = time.Time{}
				n.stepLease(lease.Tick{})
			}
		})
	}
	return effects.Answer
}

// sendHeartbeat sends a heartbeat to the voters and to the leader.
func (n *node) sendHeartbeat(h lease.Heartbeat) {
	sim := n.sim
	b := heartbeat{
		received:      scheduler.Heartbeat{Process: h.Process, Report: n.agent.report, Expired: n.agent.lease.Expired()},
		reportVersion: n.agent.reportVersion,
		applied:       h.Applied,
	}
	n.receiveHeartbeat(n.name, b)
	if !n.isConnected() {
		return
	}
	for _, name := range sim.nodeNames {
		peer := sim.nodes[name]
		isRecipient := peer == sim.leader || slices.Contains(sim.committed.Voters.Names, name)
		if peer == n || !peer.isConnected() || !isRecipient {
			continue
		}
		peer.after(latency, func() {
			peer.receiveHeartbeat(n.name, b)
			answer := peer.stepLease(lease.Received{From: n.name, Heartbeat: h})
			if answer != nil && peer.isConnected() && n.isConnected() {
				n.after(latency, func() { n.stepLease(lease.Answered{From: peer.name, Answer: *answer}) })
			}
		})
	}
}

// receiveHeartbeat stores a heartbeat. On the leader, new information in it wakes the scheduler.
func (n *node) receiveHeartbeat(from string, b heartbeat) {
	old, known := n.agent.heartbeats[from]
	b.received.At = n.sim.clock()
	b.respondingSince = old.respondingSince
	if b.received.At.Sub(old.received.At) > n.sim.initial.Timing.Suspect {
		b.respondingSince = b.received.At
	}
	n.agent.heartbeats[from] = b
	restarted := !known || old.received.Process != b.received.Process
	changed := old.reportVersion != b.reportVersion || !slices.Equal(old.received.Expired, b.received.Expired)
	if n == n.sim.leader && (restarted || changed) {
		n.sim.wakeScheduler()
	}
}

// schedulerInput returns what the node knows as the leader, apart from the replicated state.
func (n *node) schedulerInput() scheduler.Observations {
	k := scheduler.Observations{Wall: n.sim.wall(), Nodes: make(map[string]scheduler.Heartbeat, len(n.agent.heartbeats)),
		Cleared: map[string]time.Time{}, GraceUntil: n.agent.lease.GraceUntil()}
	for name, b := range n.agent.heartbeats {
		k.Nodes[name] = b.received
	}
	for group, gs := range n.agent.state.Groups {
		if since, ok := n.agent.lease.Cleared(gs.TakeoverIndex); ok && gs.TakeoverIndex > 0 {
			k.Cleared[group] = since
		}
	}
	return k
}

// handleLeaseChange is called when the lease was renewed or a previous owner's lease is known to have
// expired.
func (n *node) handleLeaseChange() {
	if n.agent.takeoverPending {
		n.sim.wakeScheduler()
	}
	if !n.agent.leased || n.agent.takeoverPending {
		n.wakeReconciler()
	}
	if !n.agent.watchingLease {
		n.agent.watchingLease = true
		n.watchLeaseExpiry()
	}
}

// watchLeaseExpiry triggers a reconcile pass when the lease expires.
func (n *node) watchLeaseExpiry() {
	n.after(n.agent.lease.Until().Sub(n.sim.clock()), func() {
		if n.agent.lease.Until().After(n.sim.clock()) {
			n.watchLeaseExpiry()
			return
		}
		n.agent.watchingLease = false
		n.wakeReconciler()
	})
}

// wakeReconciler schedules a reconcile pass, unless one is already due.
func (n *node) wakeReconciler() {
	if !n.agent.passDue {
		n.agent.passDue = true
		n.after(latency, func() {
			n.agent.passDue = false
			n.runPass()
		})
	}
}

func (n *node) holdsLease(group string) bool {
	gs := n.agent.state.Groups[group]
	return gs.Owner == n.name && gs.Phase == cluster.PhaseOwned && n.agent.lease.Until().After(n.sim.clock())
}

// runPass runs one pass of the reconcile loop and schedules the next one.
func (n *node) runPass() {
	now := n.sim.clock()
	n.agent.leased = n.agent.lease.Until().After(now)
	if n.agent.leased {
		n.agent.inheritedLease = time.Time{}
	}
	for _, r := range n.resources {
		r.observe()
	}
	// The configuration never changes during a forecast, so the pass never has to be repeated.
	result := n.agent.reconciler.Reconcile(n.reconcileInput(now), now)
	for _, a := range result.Plan.Actions {
		n.byKey[key{a.Group, a.Resource}].perform(a)
	}
	n.publishReport(result.Plan)
	wake := result.Plan.Wake
	n.agent.passes++
	generation := n.agent.passes
	if !wake.IsZero() {
		n.after(max(latency, wake.Sub(now)), func() {
			if n.agent.passes == generation {
				n.runPass()
			}
		})
	}
}

func (n *node) reconcileInput(now time.Time) reconcile.Input {
	expiry := n.agent.lease.Until()
	if n.agent.leased {
		// A distant expiry saves a pass for each renewal. watchLeaseExpiry handles the real one.
		expiry = now.Add(time.Hour)
	}
	in := reconcile.Input{
		State:          n.agent.state,
		Leased:         map[string]time.Time{},
		Cleared:        map[string]time.Time{},
		InheritedLease: n.agent.inheritedLease,
		Announcements:  n.announceResults(),
		Archives:       map[string]cluster.ArchiveReport{},
		Wall:           n.sim.wall(),
	}
	for group, gs := range n.agent.state.Groups {
		// No file changes during a forecast.
		in.Archives[group] = cluster.ArchiveReport{IsChecked: true, Loaded: n.sim.initial.Nodes[n.name].Report.Groups[group].Archives.Loaded}

		clearedAt, cleared := n.agent.lease.Cleared(gs.TakeoverIndex)
		if gs.Owner != n.name || !cleared || expiry.IsZero() {
			continue
		}
		in.Leased[group] = expiry
		if gs.TakeoverIndex > 0 {
			in.Cleared[group] = clearedAt
		}
	}
	return in
}

// announceResults assumes that every announce command succeeds and takes no time.
func (n *node) announceResults() map[string]reconcile.AnnounceResult {
	results := map[string]reconcile.AnnounceResult{}
	for _, g := range n.agent.state.Policy.Groups {
		target := reconcile.AnnounceTarget{Epoch: n.agent.state.Groups[g.Name].Epoch, Addresses: g.Announce.Addresses}
		results[g.Name] = reconcile.AnnounceResult{Finished: n.agent.announcing[g.Name].ID, Succeeded: target}
	}
	return results
}

// publishReport updates the report for the next heartbeat, and tells the lease machine what depends on the
// lease.
func (n *node) publishReport(plan reconcile.Plan) {
	n.agent.announcing = plan.Announcements
	report := plan.Report
	report.ID = n.agent.state.Nodes[n.name].ID
	report.Witness = n.agent.witnessReport
	report.Abilities, report.Bound = n.abilities, n.ownLease
	report.ConfigVersion = n.agent.state.ConfigVersion

	// The recovery policy would take another boot ID for a reboot. External dependencies stay as the real node has found them.
	initial := n.sim.initial.Nodes[n.name].Report
	report.Format = initial.Format
	report.BootID = strconv.Itoa(n.boots)
	if n.boots == 1 && initial.BootID != "" {
		report.BootID = initial.BootID
	}
	report.Groups = maps.Clone(report.Groups)
	for name, group := range report.Groups { // order-free: each group is changed by itself
		if missing := n.sim.initial.findMissingCopy(name, n.name); !missing.IsZero() {
			group.Ineligible, group.VIPInUse = missing, false
		}
		group.Dependencies = initial.Groups[name].Dependencies
		group.Dependencies.Check = n.agent.state.Groups[name].Recovery.DependencyCheck
		group.Files = repeatComparisons(initial.Groups[name].Files, group.Confirmation.Number)
		report.Groups[name] = group
	}

	n.agent.steps = slices.DeleteFunc(n.agent.steps, func(s cluster.Step) bool { return n.agent.state.HasRecorded(n.name, s) })
	report.Steps = slices.Clone(n.agent.steps)
	needs := lease.Needs{GroupUnavailable: plan.OwnsUnavailable}
	for _, r := range n.resources {
		if r.cfg.Policy.Exclusive && !r.cfg.Policy.Address && r.actual.running {
			needs.Exclusive = true
		}
	}
	changed := !report.Equal(n.agent.report)
	n.agent.report = report
	if changed {
		n.agent.reportVersion++
		n.stepLease(lease.HeartbeatRequested{})
	}
	if needs != n.agent.needs {
		n.agent.needs = needs
		n.stepLease(lease.NeedsChanged{Needs: needs})
	}
}

// repeatComparisons returns the results of a real node as the response to a request, because no file changes in a forecast.
func repeatComparisons(files cluster.FileReport, request uint64) cluster.FileReport {
	files.Peers = maps.Clone(files.Peers)
	for peer, c := range files.Peers { // order-free: each peer is changed by itself
		c.Request = request
		files.Peers[peer] = c
	}
	return files
}
