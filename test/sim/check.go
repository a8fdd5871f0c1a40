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
	if w.keys[i].everyNode {
		return
	}
	w.checkAlone(m, i)
}

// checkEpoch checks S3: no resource starts for an epoch after a resource of its group has started for a later
// one.
func (w *World) checkEpoch(m *machine, i int, epoch uint64) {
	k := &w.keys[i]
	if k.everyNode {
		return
	}
	if epoch < w.acted[k.g] {
		w.broken("S3: %s starts %s/%s for epoch %d; epoch %d has acted already", m.name, k.group,
			k.resource, epoch, w.acted[k.g])
	}
	w.acted[k.g] = max(w.acted[k.g], epoch)
}

// checkSingleInstance checks that no node other than m has the VIP (S1) or the exclusive service (S2) active.
func (w *World) checkAlone(m *machine, i int) {
	k := &w.keys[i]
	for _, other := range w.nodes {
		if other == m || !other.answers(i) {
			continue
		}
		switch {
		case !k.address && !k.exclusive:
		case w.excused(m, i) || w.excused(other, i):
			if k.address {
				w.Stats.ExcusedHeld++
			} else {
				w.Stats.Excused++
			}
			w.log("%s and %s both have %s/%s: nothing could prevent it", m.name, other.name, k.group, k.resource)
		case k.address:
			w.broken("S1: %s and %s both answer for the address %s of group %s", m.name, other.name, k.resource, k.group)
		default:
			w.broken("S2: %s and %s both run %s of group %s", m.name, other.name, k.resource, k.group)
		}
	}
}

// recheckOverlaps checks the active VIPs of a machine or, if addresses is false, its services. It is called
// when the time for which overlaps were excused is over.
func (w *World) recheck(m *machine, addresses bool) {
	for i := range w.keys {
		if k := &w.keys[i]; k.address == addresses && !k.everyNode && m.up && m.serves(i) {
			w.checkAlone(m, i)
		}
	}
}

// isOverlapExcused reports whether nothing could have released resource i on m in time. It covers only the
// limits that docs/limits.md documents.
func (w *World) excused(m *machine, i int) bool {
	t := &m.things[i]
	alone := m.bare || !m.guarded()
	if w.keys[i].address {
		if m.slept > t.slept && m.clock().Before(m.leaseFile) || m.unkept(t) && w.unseen(m) {
			return true
		}
		return w.now < m.grace || alone && (m.unkept(t) || m.slept > t.slept) || m.gave(i) && m.flushed && w.unseen(m)
	}
	return t.stuck || alone || w.now < m.grace+lateKill
}

// isFlushUndetected reports whether the agent has not yet had time to react to a flushed ruleset. An agent
// that is still replaying its log cannot react, because it does not know who owns the VIPs.
func (w *World) unseen(m *machine) bool {
	p := m.proc
	return p == nil || !p.runs() || !p.ready ||
		w.now <= max(m.emptied, p.frozen, m.frozen, m.asleep, p.readied)+m.span(address.DrainPollInterval)+
			10*time.Millisecond+w.faults.margin
}

// checkElected checks that a new leader has every entry that was committed in an earlier term (S4). A
// candidate may win a term that is already over, so entries of later terms are not required.
func (w *World) checkElected(p *proc) {
	w.shake()
	n := len(w.truth) - 1
	for n > 0 && w.truth[n].term >= p.m.disk.term {
		n--
	}
	if log := p.m.disk.log; len(log) < n || log[n-1] != w.truth[n].entry {
		w.broken("S4: %s is elected without the committed entry %d", p.m.name, n)
	}
}

// checkDurability checks that a quorum has the last committed entry on disk (S4).
func (w *World) checkKept() {
	n := len(w.truth) - 1
	have := uint64(0)
	for _, m := range w.nodes {
		if log := m.disk.log; len(log) >= n && log[n-1] == w.truth[n].entry {
			have++
		}
	}
	if int(have) <= len(w.latest().Voters.Names)/2 {
		w.broken("S4: entry %d was committed, and %d of %d nodes have it on disk", n, have, len(w.nodes))
	}
}

// checkApply checks the state invariants and updates the statistics when an entry is first applied.
func (w *World) checkApply(before, after *cluster.State, c *cluster.Proposal, res cluster.Result) {
	if err := after.Check(); err != nil {
		w.broken("%s: %v", c.Kind(), err)
	}
	if err := clustertest.CheckStep(*before, *after); err != nil {
		w.broken("%s: %v", c.Kind(), err)
	}
	if !res.Applied {
		return
	}
	w.Stats.Applied++
	for _, name := range slices.Sorted(maps.Keys(after.Groups)) {
		w.addToFingerprint(name, after.Groups[name].Owner, after.Groups[name].Epoch)
	}
	w.moved(before, c)
	switch c.Kind() {
	case cluster.CmdTakeover:
		w.Stats.Takeovers++
		if w.reachable(w.byName[before.Groups[c.Group()].Owner]) {
			w.Stats.Needless++
		}
		if c.Reason.Rule == cluster.RuleFenced {
			w.Stats.Fenced++
		}
	case cluster.CmdReleased:
		w.Stats.Moves++
		w.handed = w.handed || c.Node() == w.lost
	}
	if w.opt.Trace > 0 {
		w.log("applied %s %s node %s epoch %d", c.Kind(), c.Group(), c.Node(), after.Groups[c.Group()].Epoch)
	}
	if w.opt.Seed%64 == 0 { // A sample of the runs checks that Apply is deterministic.
		if again, r := before.Apply(*c); !reflect.DeepEqual(&again, after) || !reflect.DeepEqual(r, res) {
			w.broken("%s: Apply is not deterministic", c.Kind())
		}
	}
}

// isReachable reports whether a node's agent is running and has a working link to another node.
func (w *World) reachable(m *machine) bool {
	if m == nil || !m.up || m.proc == nil || !m.proc.runs() {
		return false
	}
	for _, o := range w.nodes {
		if o != m && !w.net.cut[m.i][o.i] && !w.net.cut[o.i][m.i] {
			return true
		}
	}
	return false
}

// describeOffline describes what keeps the cluster from being fully online, or returns "" if nothing does.
func (w *World) offline() string {
	st := w.latest()
	var missing []string
	for _, m := range w.nodes {
		if m.proc == nil || m.proc.abandoned {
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
		if m.proc == nil || gs.Offline {
			missing = append(missing, g.Name+" is wanted offline or its owner has no agent")
			continue
		}
		for _, r := range g.Resources {
			if i := w.index(g.Name, r.Name); w.keys[i].side {
				continue
			} else if !m.serves(i) || !m.proc.runners[i].IsSettled() || m.things[i].ends != 0 {
				missing = append(missing, g.Name+"/"+r.Name+" is not served by its owner "+gs.Owner)
			} else if !m.runsLatestSettings(i) {
				missing = append(missing, g.Name+"/"+r.Name+" runs with outdated settings on "+gs.Owner)
			}
		}
	}
	if left := w.drains(); left != "" {
		missing = append(missing, left)
	}
	return strings.Join(missing, "; ")
}

// awaitRecovery runs until the cluster is fully online in three consecutive checks. It records a violation of
// L1 if that takes too long.
func (w *World) settleDown() {
	bound := w.now + calmFor*w.longest() + calmBase
	thawed := w.now
	for _, m := range w.nodes {
		thawed = max(thawed, m.stopped()+lateKill)
	}
	bound += thawed - w.now
	for well := 0; w.fail == nil && well <= 2; well++ {
		missing := w.offline()
		if w.now < thawed { // A resumed supervisor may still act on its old deadline.
			well = -1
		}
		if missing != "" {
			well = -1
			if w.now >= bound {
				w.broken("L1: not within %d of the longest lease and %s after the faults ended: %s", calmFor, calmBase, missing)
				return
			}
		}
		w.run(w.now + w.timing.Patient)
	}
	if w.fail == nil {
		w.checkKept()
	}
}

// runEpilogue disturbs the recovered cluster once more and checks that clients are not affected. The seed
// selects the disturbance.
func (w *World) epilogue() {
	l := w.leader()
	if w.fail != nil || l == nil {
		return
	}
	if w.opt.Seed%4 == 0 {
		w.moveAtLast()
		return
	}
	if w.fence.when == cluster.FenceAlways || w.fence.unsure >= 0 {
		return // A node would be fenced while its agent restarts.
	}
	owners := map[string]bool{}
	for _, gs := range w.latest().Groups { // The iteration order does not matter.
		owners[gs.Owner] = true
	}
	var m *machine
	idle := w.opt.Seed%4 == 3
	for _, at := range w.rng.Perm(len(w.nodes)) {
		if n := w.nodes[at]; owners[n.name] != idle && n.up && n.asleep <= w.now && n.proc != nil && n.parent != nil &&
			n.proc.timing == l.p.timing {
			m = n
		}
	}
	if m == nil {
		return
	}
	m.parent.begun -= time.Hour // Avoid the restart backoff.
	led, before := m == l.p.m, w.Stats.Takeovers
	w.watch()
	switch {
	case idle:
		w.lost, w.handed = m.name, false
		m.powerOff()
	case w.opt.Seed%4 == 1:
		w.upgrade(m)
	default:
		w.log("%s: its agent is killed", m.name)
		m.endAgent()
	}
	w.run(w.now + 5*l.p.timing.Patient)
	w.epilogued(idle, led, w.Stats.Takeovers > before)
}

// watchOnlineResources starts to watch the resources that are active on their owners.
func (w *World) watch() {
	w.watched = map[int]string{}
	for _, m := range w.nodes {
		for i := range w.keys {
			if k := &w.keys[i]; !k.everyNode && m.serves(i) && w.latest().Groups[k.group].Owner == m.name {
				w.watched[m.i*len(w.keys)+i] = ""
			}
		}
	}
}

// recordInterruption notes that a watched resource has stopped. A stop during a switchover, such as a
// failback, is expected and is ignored.
func (w *World) gone(m *machine, i int, why string) {
	if w.watched == nil {
		return
	}
	at := m.i*len(w.keys) + i
	if _, ok := w.watched[at]; ok && w.latest().Groups[w.keys[i].group].Phase == cluster.PhaseOwned {
		w.watched[at] = m.name + " no longer runs " + w.keys[i].group + "/" + w.keys[i].resource + ": " + why
	}
}

func (w *World) epilogued(idle, led, takeover bool) {
	seen := ""
	for at := range len(w.nodes) * len(w.keys) {
		if s := w.watched[at]; s != "" {
			seen = s
		}
		m, i := w.nodes[at/len(w.keys)], at%len(w.keys)
		if _, ok := w.watched[at]; ok && seen == "" && !m.serves(i) && w.latest().Groups[w.keys[i].group].Owner == m.name &&
			w.latest().Groups[w.keys[i].group].Phase == cluster.PhaseOwned {
			seen = m.name + " does not answer for " + w.keys[i].group + "/" + w.keys[i].resource
		}
	}
	if seen == "" && takeover {
		seen = "a group was taken over"
	}
	w.watched = nil
	switch {
	case w.fail != nil:
	case idle && w.handed: // The node received a group before its loss could be detected.
	case led && seen == "":
		w.Stats.Lossless++
	case led:
		w.Stats.Costly++
	case seen != "" && idle:
		w.broken("L2: the loss of a node that owns nothing is seen: %s", seen)
	case seen != "":
		w.broken("L3: a restart of the agent is seen: %s", seen)
	case idle:
		w.Stats.Silent++
	default:
		w.Stats.Upgrades++
	}
}

// upgrade restarts the supervisor and the agent gracefully, as `systemctl restart` does.
func (w *World) upgrade(m *machine) {
	w.log("%s: had is upgraded", m.name)
	w.restarts++
	m.stop(func() { w.timer(w.between(20*time.Millisecond, 150*time.Millisecond), m.init, m.startParent) })
}
