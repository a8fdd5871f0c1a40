package sim

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/lease"
)

// checkStart checks S1 and S2 when resource i becomes active on m.
func (w *World) checkStart(m *machine, i int) {
	if w.specs[i].everyNode {
		return
	}
	w.checkSingleInstance(m, i)
}

// checkEpoch checks S3: no resource starts for an epoch after a resource of its group has started for a later
// one.
func (w *World) checkEpoch(m *machine, i int, epoch uint64) {
	spec := &w.specs[i]
	if spec.everyNode {
		return
	}
	if epoch < w.startedEpochs[spec.groupIndex] {
		w.violate("S3: %s starts %s for epoch %d after a start for epoch %d",
			m.name, spec, epoch, w.startedEpochs[spec.groupIndex])
	}
	w.startedEpochs[spec.groupIndex] = max(w.startedEpochs[spec.groupIndex], epoch)
}

// checkSingleInstance checks that no node other than m has the VIP (S1) or the exclusive service (S2) active.
func (w *World) checkSingleInstance(m *machine, i int) {
	spec := &w.specs[i]
	for _, other := range w.nodes {
		if other == m || !other.acceptsConns(i) {
			continue
		}
		switch {
		case !spec.isVIP && !spec.exclusive:
		case w.isOverlapExcused(m, i) || w.isOverlapExcused(other, i):
			if spec.isVIP {
				w.Stats.ExcusedVIPOverlaps++
			} else {
				w.Stats.ExcusedServiceOverlaps++
			}
			w.log("%s and %s both have %s: excused by a documented limit", m.name, other.name, spec)
		case spec.isVIP:
			w.violate("S1: %s and %s both respond on VIP %s of group %s", m.name, other.name, spec.resource, spec.group)
		default:
			w.violate("S2: %s and %s both run %s of group %s", m.name, other.name, spec.resource, spec.group)
		}
	}
}

// recheckOverlaps checks the active VIPs of a machine or, if addresses is false, its services. It is called
// when the time for which overlaps were excused is over.
func (w *World) recheckOverlaps(m *machine, addresses bool) {
	for i := range w.specs {
		if spec := &w.specs[i]; spec.isVIP == addresses && !spec.everyNode && m.isActive(i) {
			w.checkSingleInstance(m, i)
		}
	}
}

// isOverlapExcused reports whether nothing could have released resource i on m in time. It covers only the
// limits that docs/reference/limitations.md documents.
func (w *World) isOverlapExcused(m *machine, i int) bool {
	res := &m.resources[i]
	noEnforcer := m.unenforced || !m.canEnforceLease()
	if !w.specs[i].isVIP {
		// The kernel stops no services, so a process has to be running and have time to kill them.
		justResumed := w.now < m.graceUntil+overdueKillTime
		return res.unkillable || noEnforcer || justResumed
	}
	if w.now < m.graceUntil {
		return true // The machine has just resumed.
	}
	// A suspend delays the kernel's timeouts. If no agent detects it, the VIP stays until a process sees the lease expire.
	timeoutsDelayed := m.slept > res.slept
	if timeoutsDelayed && (noEnforcer || m.clock().Before(m.leaseFile)) {
		return true
	}
	// After a flush, the filter blocks nothing until a process reacts.
	if m.hasLostFilterRules(res) && (noEnforcer || w.isFlushUndetected(m)) {
		return true
	}
	return m.isDraining(i) && m.flushed && w.isFlushUndetected(m)
}

// isFlushUndetected reports whether the agent has not yet had time to react to a flushed ruleset. An agent
// that is still replaying its log cannot react, because it does not know who owns the VIPs.
func (w *World) isFlushUndetected(m *machine) bool {
	if !m.isAgentRunning() || !m.agent.caughtUp {
		return true
	}
	detectableSince := max(m.flushedAt, m.agent.frozenUntil, m.frozenUntil, m.suspendedUntil, m.agent.caughtUpAt)
	reactionTime := m.simDuration(address.DrainPollInterval) + 10*time.Millisecond + w.rates.margin
	return w.now <= detectableSince+reactionTime
}

// checkElected checks that a new leader has every entry that was committed in an earlier term (S4). A
// candidate may win a term that is already over, so entries of later terms are not required.
func (w *World) checkElected(p *agentProcess) {
	w.excuseConnsForElection()
	n := len(w.committed) - 1
	for n > 0 && w.committed[n].term >= p.machine.disk.term {
		n--
	}
	if log := p.machine.disk.log; len(log) < n || log[n-1] != w.committed[n].entry {
		w.violate("S4: %s is elected without the committed entry %d", p.machine.name, n)
	}
}

// checkDurability checks that a quorum has the last committed entry on disk (S4).
func (w *World) checkDurability() {
	n := len(w.committed) - 1
	have := uint64(0)
	for _, m := range w.nodes {
		if !w.hasLastCommittedEntry(m) {
			continue
		}
		have++
		if m == w.witnessVoteHolder() { // No other member can form a quorum without this one.
			have++
		}
	}
	if int(have) <= len(w.latestState().Voters.Names)/2 {
		w.violate("S4: entry %d was committed, and %d of %d nodes have it on disk", n, have, len(w.nodes))
	}
}

func (w *World) hasLastCommittedEntry(m *machine) bool {
	n := len(w.committed) - 1
	return len(m.disk.log) >= n && m.disk.log[n-1] == w.committed[n].entry
}

// checkApply checks the state invariants and updates the statistics when an entry is first applied.
func (w *World) checkApply(before, after *cluster.State, c *cluster.Proposal, res cluster.Result) {
	if err := after.Check(); err != nil {
		w.violate("%s: %v", c.Kind(), err)
	}
	if err := clustertest.CheckStep(*before, *after); err != nil {
		w.violate("%s: %v", c.Kind(), err)
	}
	if !res.Applied {
		return
	}
	w.Stats.Commands++
	for _, name := range slices.Sorted(maps.Keys(after.Groups)) {
		w.addToFingerprint(name, after.Groups[name].Owner, after.Groups[name].Epoch)
	}
	w.updateConnExpectations(before, c)
	switch c.Kind() {
	case cluster.CmdTakeover:
		w.Stats.Takeovers++
		if w.isReachable(w.byName[before.Groups[c.Group()].Owner]) {
			w.Stats.NeedlessTakeovers++
		}
		if c.Reason.Rule == cluster.RuleFenced {
			w.Stats.FencedTakeovers++
		}
	case cluster.CmdReleased:
		w.Stats.Switchovers++
		w.lostNodeGotGroup = w.lostNodeGotGroup || c.Node() == w.lostNode
	}
	if w.opt.TraceLines > 0 {
		w.log("applied %s %s node %s epoch %d", c.Kind(), c.Group(), c.Node(), after.Groups[c.Group()].Epoch)
	}
	if w.opt.Seed%64 == 0 { // A sample of the runs checks that Apply is deterministic.
		if again, r := before.Apply(*c); !reflect.DeepEqual(&again, after) || !reflect.DeepEqual(r, res) {
			w.violate("%s: Apply is not deterministic", c.Kind())
		}
	}
}

// isReachable reports whether a node's agent is running and has a working link to another node.
func (w *World) isReachable(m *machine) bool {
	if m == nil || !m.isAgentRunning() {
		return false
	}
	return slices.ContainsFunc(w.nodes, func(other *machine) bool { return other != m && w.hasLink(m, other) })
}

// describeOffline describes what keeps the cluster from being fully online, or returns "" if nothing does.
func (w *World) describeOffline() string {
	st := w.latestState()
	var missing []string
	for _, m := range w.nodes {
		if m.agent == nil || m.agent.abandoned {
			missing = append(missing, m.name+" has no agent")
		}
	}
	for _, g := range st.Policy.Groups {
		gs := st.Groups[g.Name]
		if gs.Phase != cluster.PhaseOwned {
			missing = append(missing, g.Name+" is "+string(gs.Phase)+" ("+gs.Why.Message.String()+")")
			continue
		}
		m := w.byName[gs.Owner]
		if m.agent == nil || gs.Offline {
			missing = append(missing, g.Name+" was taken offline or its owner has no agent")
			continue
		}
		for _, r := range g.Resources {
			i := w.resourceIndex(g.Name, r.Name)
			if w.specs[i].optional {
				continue
			}
			stopping := m.resources[i].stopsAt != 0
			if !m.isActive(i) || !m.agent.runners[i].fsm.IsSettled() || stopping {
				missing = append(missing, g.Name+"/"+r.Name+" is not online on its owner "+gs.Owner)
			} else if !m.runsLatestSettings(i) {
				missing = append(missing, g.Name+"/"+r.Name+" runs with outdated settings on "+gs.Owner)
			}
		}
	}
	if left := w.describeDrains(); left != "" {
		missing = append(missing, left)
	}
	return strings.Join(missing, "; ")
}

// awaitRecovery runs until the cluster is fully online in three consecutive checks. It records a violation of
// L1 if that takes too long.
func (w *World) awaitRecovery() {
	// Checks count only after all pauses are over, because a resumed supervisor may still act on its old deadline.
	resumedAt := w.now
	for _, m := range w.nodes {
		resumedAt = max(resumedAt, m.pausedUntil()+overdueKillTime)
	}
	timeout := recoveryLeases*w.longestLease() + recoveryBaseTimeout
	extended := false
	for passed := 0; passed < 3 && w.violation == nil; {
		missing := w.describeOffline()
		// A connection drain lasts until its timeout if the previous owner does not report a result. If only drains are
		// left when the recovery timeout expires, the recovery timeout is extended once by the longest drain timeout.
		if !extended && missing != "" && missing == w.describeDrains() && w.now >= resumedAt+timeout {
			timeout += w.longestDrainTimeout()
			extended = true
		}
		if missing != "" && w.now >= resumedAt+timeout {
			w.violate("L1: the cluster did not recover within %s: %s", timeout, missing)
			return
		}
		if missing == "" && w.now >= resumedAt {
			passed++
		} else {
			passed = 0
		}
		w.runUntil(w.now + w.timing.ExtendedLease)
	}
	if w.violation == nil {
		w.checkDurability()
	}
}

// runEpilogue disturbs the recovered cluster once more and checks that clients are not affected. The seed
// selects the disturbance.
func (w *World) runEpilogue() {
	const (
		switchover     = iota
		upgradeOwner   // L3
		killOwnerAgent // L3
		loseIdleNode   // L2
		kinds
	)
	leader := w.leader()
	if w.violation != nil || leader == nil {
		return
	}
	kind := w.opt.Seed % kinds
	if kind == switchover {
		w.runSwitchoverEpilogue()
		return
	}
	idle := kind == loseIdleNode
	m := w.pickEpilogueNode(idle, leader.agent.timing)
	if m == nil {
		return
	}
	m.supervisor.agentStartedAt -= time.Hour // Avoid the restart backoff.
	takeoversBefore := w.Stats.Takeovers
	w.watchOnlineResources()
	switch kind {
	case loseIdleNode:
		w.lostNode, w.lostNodeGotGroup = m.name, false
		m.powerOff()
	case upgradeOwner:
		w.upgrade(m)
	case killOwnerAgent:
		w.log("%s: its agent is killed", m.name)
		m.exitAgent()
	}
	w.runUntil(w.now + 5*leader.agent.timing.ExtendedLease)

	impact := w.describeInterruption()
	if impact == "" && w.Stats.Takeovers > takeoversBefore {
		impact = "a group was taken over"
	}
	w.watched = nil
	wasLeader := m == leader.agent.machine
	w.checkEpilogue(impact, idle, wasLeader)
}

// pickEpilogueNode returns a random running node that has applied the given timing, or nil. The node owns no group if
// idle is set, and at least one otherwise.
func (w *World) pickEpilogueNode(idle bool, timing lease.Timing) (picked *machine) {
	isOwner := map[string]bool{}
	for _, gs := range w.latestState().Groups { // The iteration order does not matter.
		isOwner[gs.Owner] = true
	}
	for _, index := range w.rng.Perm(len(w.nodes)) {
		m := w.nodes[index]
		if !m.isAwake() || m.agent == nil || m.supervisor == nil {
			continue
		}
		isIdle := !isOwner[m.name]
		if isIdle == idle && m.agent.timing == timing {
			picked = m
		}
	}
	return picked
}

// placement identifies a resource on a node.
type placement struct {
	node     *machine
	resource int
}

// watchOnlineResources starts to watch the resources that are active on their owners.
func (w *World) watchOnlineResources() {
	w.watched = map[placement]string{}
	for _, m := range w.nodes {
		for i := range w.specs {
			if spec := &w.specs[i]; !spec.everyNode && m.isActive(i) && w.latestState().Groups[spec.group].Owner == m.name {
				w.watched[placement{m, i}] = ""
			}
		}
	}
}

// recordInterruption notes that a watched resource has stopped. A stop during a switchover, such as a
// failback, is expected and is ignored.
func (w *World) recordInterruption(m *machine, i int, why string) {
	if w.watched == nil {
		return
	}
	at := placement{m, i}
	if _, ok := w.watched[at]; ok && w.latestState().Groups[w.specs[i].group].Phase == cluster.PhaseOwned {
		w.watched[at] = m.name + " no longer runs " + w.specs[i].group + "/" + w.specs[i].resource + ": " + why
	}
}

// describeInterruption describes a watched resource that was interrupted or is inactive, or returns "".
func (w *World) describeInterruption() string {
	for _, m := range w.nodes {
		for i, spec := range w.specs {
			interruption, watched := w.watched[placement{m, i}]
			if interruption != "" {
				return interruption
			}
			gs := w.latestState().Groups[spec.group]
			stillOwned := gs.Owner == m.name && gs.Phase == cluster.PhaseOwned
			if watched && stillOwned && !m.isActive(i) {
				return spec.String() + " is not active on " + m.name
			}
		}
	}
	return ""
}

// checkEpilogue records a violation if the epilogue had an impact on clients. If it hit the leader, the impact is only
// counted: split votes can make an election take arbitrarily long.
func (w *World) checkEpilogue(impact string, idle, wasLeader bool) {
	switch {
	case w.violation != nil:
	case idle && w.lostNodeGotGroup: // The node received a group before its loss could be detected.
	case wasLeader && impact == "":
		w.Stats.HarmlessLeaderLosses++
	case wasLeader:
		w.Stats.DisruptiveLeaderLosses++
	case impact != "" && idle:
		w.violate("L2: losing a node without groups affected clients: %s", impact)
	case impact != "":
		w.violate("L3: restarting the agent affected clients: %s", impact)
	case idle:
		w.Stats.IdleNodeLosses++
	default:
		w.Stats.AgentRestarts++
	}
}

// upgrade restarts the supervisor and the agent gracefully, as `systemctl restart` does.
func (w *World) upgrade(m *machine) {
	w.log("%s: had is upgraded", m.name)
	w.agentRestarts++
	m.stopGracefully(func() {
		w.afterAwake(w.between(20*time.Millisecond, 150*time.Millisecond), m.init, m.startSupervisor)
	})
}
