package sim

import (
	"cmp"
	"context"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// Year simulates one year of a cluster with two members and a witness. Every night, the service is restarted
// and each machine is paused twice. There is one fault per week, and each month has one patch day and three
// configuration changes. The time between these occurrences is skipped.
//
// The caller sets Profile and Standby, and Run fills in the other fields.
type Year struct {
	Profile lease.Profile
	Standby cluster.Standby
	Outages int
	Down    time.Duration // total downtime
	// Unavoidable is the downtime while no node could have run the group, for example without power or
	// database.
	Unavoidable time.Duration
	Paused      time.Duration  // downtime while a snapshot paused the owner, as it would a single server
	Longest     time.Duration  // longest outage during which some node could have run the group
	Idle        time.Duration  // downtime beyond the bound of `hactl timing` despite a ready standby
	Events      map[string]int // number of occurrences by name
	Err         error
	Trace       string
}

// Years returns a Year for each combination of timing profile and standby mode.
func Years() (all []*Year) {
	for _, p := range lease.Profiles {
		all = append(all, &Year{Profile: p, Standby: cluster.StandbyHot}, &Year{Profile: p, Standby: cluster.StandbyCold})
	}
	return all
}

// Availability returns the availability in percent. The second result excludes unavoidable downtime and
// snapshot pauses, which a single server has too.
func (y *Year) Availability() (all, own float64) {
	part := func(down time.Duration) float64 { return 100 * (1 - float64(down)/float64(oneYear)) }
	return part(y.Down), part(y.Down - y.Unavoidable - y.Paused)
}

// tomcatStartupRange is the minimum and maximum startup time of the service in a Year.
var tomcatStartupRange = [2]time.Duration{3 * time.Second, 8 * time.Second}

// Run simulates the year. It stops early at a violation or when ctx is canceled.
func (y *Year) Run(ctx context.Context, seed uint64) {
	w := newWorld(Options{Seed: seed, Pair: y.Standby, Timing: y.Profile, TraceLines: 60})
	w.faultsOff = true
	w.startupRange = tomcatStartupRange
	y.Events = map[string]int{}
	w.runUntil(time.Minute)
	m := w.startMeter(0)
	m.bound = w.outageBound(w.timing, 0)
	begun := w.now
	for day := range 365 {
		for _, e := range w.occurrencesOn(day) {
			y.Events[e.name]++
			w.log("day %d: %s", day, e.name)
			w.resetLivelockLimits()
			e.do(w)
			w.awaitHealthy()
			w.compactHistory()
		}
		if left := time.Duration(day+1)*24*time.Hour - (w.now - begun + w.skippedTime); left > 0 {
			w.skipTime(left)
		}
		if w.violation != nil || ctx.Err() != nil {
			break
		}
	}
	was := m.reset()
	y.Outages = was.outages
	y.Down = was.total
	y.Unavoidable = was.unavoidable
	y.Longest = was.worst
	y.Idle = was.idle
	y.Paused = was.paused
	y.Err = w.violation
	y.Trace = w.Trace()
}

// occurrence is a fault or a routine operation during a Year.
type occurrence struct {
	name string
	do   func(w *World)
}

// occurrencesOn returns the occurrences of a day, in order.
func (w *World) occurrencesOn(day int) (all []occurrence) {
	all = append(all, occurrence{"restarts of the service at night, on both nodes", func(w *World) {
		for _, m := range w.members() {
			i := w.resourceIndex("g1", "service")
			if res := &m.resources[i]; m.up && res.present {
				w.crashes++
				m.deactivate(i, "it is restarted")
			}
			w.awaitHealthy()
		}
	}})
	for _, m := range w.nodes {
		pause := occurrence{"pauses of a machine for a snapshot, of 0.2 to 7 s", func(w *World) { w.pauseForSnapshot(m) }}
		all = append(all, pause, pause)
	}
	if day%30 == 14 && day < 360 {
		all = append(all, occurrence{"patches: both nodes are drained and rebooted", func(w *World) {
			for _, m := range w.members() {
				w.patch(m)
			}
		}})
	}
	if day%10 == 5 && day < 360 {
		all = append(all, occurrence{"changes of the configuration", (*World).changeConfig})
	}
	switch {
	case day == 199:
		all = append(all, occurrence{"power cuts of the site", func(w *World) {
			for _, m := range w.nodes {
				w.powerCut(m)
			}
		}})
	case day%7 == 3:
		all = append(all, pick(w.livenessRNG, weeklyFaults...))
	}
	return all
}

// weeklyFaults lists the faults from which one is drawn each week.
var weeklyFaults = []occurrence{
	{"power cuts of the owner", func(w *World) { w.powerCut(w.ownerOf(0)) }},
	{"power cuts of the standby", func(w *World) { w.powerCut(w.standbyOf(0)) }},
	{"power cuts of the witness", func(w *World) { w.powerCut(w.nodes[2]) }},
	{"crashes of the service, three in a minute", func(w *World) {
		for range 3 {
			w.killService(true)
			w.runUntil(w.now + 20*time.Second)
		}
	}},
	{"hangs of the service", func(w *World) {
		m, i := w.ownerOf(0), w.resourceIndex("g1", "service")
		m.resources[i].hungSince = w.now
		m.scheduleProbe(i)
	}},
	{"database outages", func(w *World) {
		i := w.resourceIndex("g1", "service")
		w.setDependencyFailure(i, pick(w.livenessRNG, health.Wrong, health.Timeout))
		w.runUntil(w.now + w.livenessBetween(time.Minute, 5*time.Minute))
		w.setDependencyFailure(i, "")
	}},
	{"carrier losses", func(w *World) {
		m := w.ownerOf(0)
		w.setUnplugged(m, true)
		w.runUntil(w.now + w.livenessBetween(time.Second, 5*time.Minute))
		w.setUnplugged(m, false)
	}},
	{"address conflicts", func(w *World) {
		i := w.resourceIndex("g1", "address")
		w.setVIPConflict(i, true)
		w.runUntil(w.now + w.livenessBetween(time.Second, 5*time.Minute))
		w.setVIPConflict(i, false)
	}},
	{"network partitions of the owner", func(w *World) {
		w.cutFor(w.ownerOf(0), bothWays, w.livenessBetween(time.Second, time.Minute))
	}},
	{"agents killed", func(w *World) { w.ownerOf(0).exitAgent() }},
	{"pauses of the owner", func(w *World) { w.ownerOf(0).freeze(w.livenessBetween(time.Second, 30*time.Second)) }},
}

func (w *World) members() (out []*machine) {
	for _, m := range w.nodes {
		if !m.witness {
			out = append(out, m)
		}
	}
	return out
}

// ownerOf returns the owner of group g, or the first node if the group has no owner.
func (w *World) ownerOf(g int) *machine {
	if m := w.byName[w.latestState().Groups[w.initialPolicy.Groups[g].Name].Owner]; m != nil {
		return m
	}
	return w.nodes[0]
}

func (w *World) standbyOf(g int) *machine {
	for _, m := range w.members() {
		if m != w.ownerOf(g) {
			return m
		}
	}
	return nil
}

func (w *World) powerCut(m *machine) {
	if m.up {
		m.powerOff()
		w.after(w.livenessBetween(30*time.Second, 3*time.Minute), nil, m.powerOn)
	}
}

// submit waits for a leader and submits an administrator command to it.
func (w *World) submit(c cluster.Proposal) {
	for range 1000 {
		if leader := w.leader(); leader != nil {
			c.At = leader.agent.machine.wall()
			c.By = leader.agent.machine.name
			c.Reason = cluster.Reason{Rule: cluster.RuleNode, Message: catalog.Quote("an administrator")}
			leader.agent.appendCommand(&c)
			return
		}
		w.runUntil(w.now + 100*time.Millisecond)
	}
	w.violate("no leader was elected")
}

// patch drains a node, reboots it and resumes it.
func (w *World) patch(m *machine) {
	w.submit(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: m.name, Admin: cluster.AdminDrain}})
	for range 600 {
		w.runUntil(w.now + 100*time.Millisecond)
		if w.ownerOf(0) != m {
			break
		}
	}
	m.stopGracefully(func() {})
	w.runUntil(w.now + time.Second)
	m.powerOff()
	w.runUntil(w.now + time.Minute)
	m.boot()
	w.runUntil(w.now + 10*time.Second)
	w.submit(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: m.name, Admin: cluster.AdminUp}})
	w.awaitHealthy()
}

// changeConfig applies a random configuration that keeps the initial timing.
func (w *World) changeConfig() {
	st := w.latestState()
	p, text := w.drawConfigWithTiming(0)
	w.submit(cluster.Proposal{
		Command: cluster.ApplyConfig{Policy: &p, Text: text, LeaseEnforcement: st.LeaseEnforcement, BaseVersion: st.ConfigVersion},
	})
}

// awaitHealthy runs until all groups are online and all nodes and standbys have recovered.
func (w *World) awaitHealthy() {
	for end := w.now + time.Hour; w.violation == nil; {
		w.runUntil(w.now + time.Second)
		missing := cmp.Or(w.describeOffline(), w.describeDegraded())
		if missing == "" {
			return
		}
		if w.now > end {
			w.violate("not healthy after an hour: %s", missing)
		}
	}
}

// describeDegraded describes a node or service that has not recovered, or returns "" if there is none.
func (w *World) describeDegraded() string {
	for _, m := range w.nodes {
		if !m.isHealthy() || slices.Contains(w.net.cut[m.index], true) {
			return m.name + " is unhealthy"
		}
	}
	for i := range w.specs {
		for _, m := range w.nodes {
			unhealthy := !w.specs[i].isVIP && m.resources[i].present && m.probeOutcome(i) != health.Pass
			missing := !m.witness && w.specs[i].everyNode && !m.resources[i].present
			if unhealthy || missing {
				return m.name + " has no healthy " + w.specs[i].resource
			}
		}
	}
	return ""
}

// resetLivelockLimits allows another maxEvents events and maxCommands commands.
func (w *World) resetLivelockLimits() {
	w.maxEvents = w.Stats.Events + maxEvents
	w.maxCommands = len(w.committed) + maxCommands
}

// compactHistory takes a snapshot on every node and frees the earlier states, of which a year has thousands.
// It does nothing while a node is behind.
func (w *World) compactHistory() {
	newest := uint64(len(w.committed) - 1)
	for _, m := range w.nodes {
		if m.agent == nil || m.agent.raft.applied != newest {
			return
		}
	}
	for _, m := range w.nodes {
		m.disk.snapshot = newest
	}
	for i := len(w.committed) - 2; i >= 0 && w.committed[i].state.Index > 0; i-- {
		w.committed[i].state = cluster.State{}
	}
}
