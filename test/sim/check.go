package sim

import (
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"hacluster/internal/agent/address"
	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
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
	k := &w.specs[i]
	if k.everyNode {
		return
	}
	if epoch < w.startedEpochs[k.groupIndex] {
		w.violate("S3: %s starts %s/%s for epoch %d; epoch %d has acted already", m.name, k.group,
			k.resource, epoch, w.startedEpochs[k.groupIndex])
	}
	w.startedEpochs[k.groupIndex] = max(w.startedEpochs[k.groupIndex], epoch)
}

// checkSingleInstance checks that no node other than m has the VIP (S1) or the exclusive service (S2) active.
func (w *World) checkSingleInstance(m *machine, i int) {
	k := &w.specs[i]
	for _, other := range w.nodes {
		if other == m || !other.acceptsConns(i) {
			continue
		}
		switch {
		case !k.isVIP && !k.exclusive:
		case w.isOverlapExcused(m, i) || w.isOverlapExcused(other, i):
			if k.isVIP {
				w.Stats.ExcusedVIPOverlaps++
			} else {
				w.Stats.ExcusedServiceOverlaps++
			}
			w.log("%s and %s both have %s/%s: nothing could prevent it", m.name, other.name, k.group, k.resource)
		case k.isVIP:
			w.violate("S1: %s and %s both answer for the address %s of group %s", m.name, other.name, k.resource, k.group)
		default:
			w.violate("S2: %s and %s both run %s of group %s", m.name, other.name, k.resource, k.group)
		}
	}
}

// recheckOverlaps checks the active VIPs of a machine or, if addresses is false, its services. It is called
// when the time for which overlaps were excused is over.
func (w *World) recheckOverlaps(m *machine, addresses bool) {
	for i := range w.specs {
		if k := &w.specs[i]; k.isVIP == addresses && !k.everyNode && m.up && m.isActive(i) {
			w.checkSingleInstance(m, i)
		}
	}
}

// isOverlapExcused reports whether nothing could have released resource i on m in time. It covers only the
// limits that docs/limits.md documents.
func (w *World) isOverlapExcused(m *machine, i int) bool {
	t := &m.resources[i]
	alone := m.unenforced || !m.canEnforceLease()
	if w.specs[i].isVIP {
		if m.slept > t.slept && m.clock().Before(m.leaseFile) || m.hasLostFilterRules(t) && w.isFlushUndetected(m) {
			return true
		}
		return w.now < m.graceUntil || alone && (m.hasLostFilterRules(t) || m.slept > t.slept) || m.isDraining(i) && m.flushed && w.isFlushUndetected(m)
	}
	return t.unkillable || alone || w.now < m.graceUntil+overdueKillTime
}

// isFlushUndetected reports whether the agent has not yet had time to react to a flushed ruleset. An agent
// that is still replaying its log cannot react, because it does not know who owns the VIPs.
func (w *World) isFlushUndetected(m *machine) bool {
	p := m.agent
	return p == nil || !p.isRunning() || !p.caughtUp ||
		w.now <= max(m.flushedAt, p.frozenUntil, m.frozenUntil, m.suspendedUntil, p.caughtUpAt)+m.simDuration(address.DrainPollInterval)+
			10*time.Millisecond+w.rates.margin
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
		if log := m.disk.log; len(log) >= n && log[n-1] == w.committed[n].entry {
			have++
		}
	}
	if int(have) <= len(w.latestState().Voters.Names)/2 {
		w.violate("S4: entry %d was committed, and %d of %d nodes have it on disk", n, have, len(w.nodes))
	}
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
	if m == nil || !m.up || m.agent == nil || !m.agent.isRunning() {
		return false
	}
	for _, o := range w.nodes {
		if o != m && !w.net.cut[m.index][o.index] && !w.net.cut[o.index][m.index] {
			return true
		}
	}
	return false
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
			missing = append(missing, g.Name+" is "+string(gs.Phase)+" ("+gs.Why.Text+")")
			continue
		}
		m := w.byName[gs.Owner]
		if m.agent == nil || gs.Offline {
			missing = append(missing, g.Name+" is wanted offline or its owner has no agent")
			continue
		}
		for _, r := range g.Resources {
			if i := w.resourceIndex(g.Name, r.Name); w.specs[i].optional {
				continue
			} else if !m.isActive(i) || !m.agent.runners[i].fsm.IsSettled() || m.resources[i].stopsAt != 0 {
				missing = append(missing, g.Name+"/"+r.Name+" is not served by its owner "+gs.Owner)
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
	bound := w.now + recoveryLeases*w.longestLease() + recoveryBaseTimeout
	thawed := w.now
	for _, m := range w.nodes {
		thawed = max(thawed, m.pausedUntil()+overdueKillTime)
	}
	bound += thawed - w.now
	for healthyChecks := 0; w.violation == nil && healthyChecks <= 2; healthyChecks++ {
		missing := w.describeOffline()
		if w.now < thawed { // A resumed supervisor may still act on its old deadline.
			healthyChecks = -1
		}
		if missing != "" {
			healthyChecks = -1
			if w.now >= bound {
				w.violate("L1: not within %d of the longest lease and %s after the faults ended: %s", recoveryLeases, recoveryBaseTimeout, missing)
				return
			}
		}
		w.runUntil(w.now + w.timing.Patient)
	}
	if w.violation == nil {
		w.checkDurability()
	}
}

// runEpilogue disturbs the recovered cluster once more and checks that clients are not affected. The seed
// selects the disturbance.
func (w *World) runEpilogue() {
	l := w.leader()
	if w.violation != nil || l == nil {
		return
	}
	if w.opt.Seed%4 == 0 {
		w.runSwitchoverEpilogue()
		return
	}
	if w.fence.when == cluster.FenceAlways || w.fence.unsafeNode >= 0 {
		return // A node would be fenced while its agent restarts.
	}
	owners := map[string]bool{}
	for _, gs := range w.latestState().Groups { // The iteration order does not matter.
		owners[gs.Owner] = true
	}
	var m *machine
	idle := w.opt.Seed%4 == 3
	for _, at := range w.rng.Perm(len(w.nodes)) {
		if n := w.nodes[at]; owners[n.name] != idle && n.up && n.suspendedUntil <= w.now && n.agent != nil && n.supervisor != nil &&
			n.agent.timing == l.agent.timing {
			m = n
		}
	}
	if m == nil {
		return
	}
	m.supervisor.agentStartedAt -= time.Hour // Avoid the restart backoff.
	led, before := m == l.agent.machine, w.Stats.Takeovers
	w.watchOnlineResources()
	switch {
	case idle:
		w.lostNode, w.lostNodeGotGroup = m.name, false
		m.powerOff()
	case w.opt.Seed%4 == 1:
		w.upgrade(m)
	default:
		w.log("%s: its agent is killed", m.name)
		m.exitAgent()
	}
	w.runUntil(w.now + 5*l.agent.timing.Patient)
	w.checkEpilogue(idle, led, w.Stats.Takeovers > before)
}

// watchOnlineResources starts to watch the resources that are active on their owners.
func (w *World) watchOnlineResources() {
	w.watched = map[int]string{}
	for _, m := range w.nodes {
		for i := range w.specs {
			if k := &w.specs[i]; !k.everyNode && m.isActive(i) && w.latestState().Groups[k.group].Owner == m.name {
				w.watched[m.index*len(w.specs)+i] = ""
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
	at := m.index*len(w.specs) + i
	if _, ok := w.watched[at]; ok && w.latestState().Groups[w.specs[i].group].Phase == cluster.PhaseOwned {
		w.watched[at] = m.name + " no longer runs " + w.specs[i].group + "/" + w.specs[i].resource + ": " + why
	}
}

func (w *World) checkEpilogue(idle, led, takeover bool) {
	seen := ""
	for at := range len(w.nodes) * len(w.specs) {
		if s := w.watched[at]; s != "" {
			seen = s
		}
		m, i := w.nodes[at/len(w.specs)], at%len(w.specs)
		if _, ok := w.watched[at]; ok && seen == "" && !m.isActive(i) && w.latestState().Groups[w.specs[i].group].Owner == m.name &&
			w.latestState().Groups[w.specs[i].group].Phase == cluster.PhaseOwned {
			seen = m.name + " does not answer for " + w.specs[i].group + "/" + w.specs[i].resource
		}
	}
	if seen == "" && takeover {
		seen = "a group was taken over"
	}
	w.watched = nil
	switch {
	case w.violation != nil:
	case idle && w.lostNodeGotGroup: // The node received a group before its loss could be detected.
	case led && seen == "":
		w.Stats.HarmlessLeaderLosses++
	case led:
		w.Stats.DisruptiveLeaderLosses++
	case seen != "" && idle:
		w.violate("L2: the loss of a node that owns nothing is seen: %s", seen)
	case seen != "":
		w.violate("L3: a restart of the agent is seen: %s", seen)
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
	m.stopGracefully(func() { w.afterAwake(w.between(20*time.Millisecond, 150*time.Millisecond), m.init, m.startSupervisor) })
}
