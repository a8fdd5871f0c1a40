package sim

import (
	"cmp"
	"context"
	"slices"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// Year is a simulated year of an ordinary pair: two nodes and a witness, a service that is restarted every night,
// two pauses of each machine every night,
// patches every month, a fault a week, three changes of the configuration a month. Hours without events are not
// simulated (World.age).
type Year struct {
	Profile lease.Profile
	Standby cluster.Standby
	Outages int           // times without service
	Down    time.Duration // in all
	// of it, while no node could have served: no power at the site, no database, or an address in use by another machine
	Nobody  time.Duration
	Paused  time.Duration  // of Down, while a snapshot paused the owner, as it would pause a single server
	Longest time.Duration  // time without service while some node could have served
	Idle    time.Duration  // in which a ready standby was unused for longer than the bound of `hactl timing`
	Events  map[string]int // what happened, and how often
	Err     error
	Trace   string
}

// Years are those of each timing profile, with a hot and a cold standby.
func Years() (all []*Year) {
	for _, p := range lease.Profiles {
		all = append(all, &Year{Profile: p, Standby: cluster.StandbyHot}, &Year{Profile: p, Standby: cluster.StandbyCold})
	}
	return all
}

// Availability is the part of the year in which clients were served, in percent; the second excludes the time when no
// node could have served, and the snapshot pauses that a single server has too.
func (y *Year) Availability() (all, own float64) {
	part := func(down time.Duration) float64 { return 100 * (1 - float64(down)/float64(aYear)) }
	return part(y.Down), part(y.Down - y.Nobody - y.Paused)
}

// tomcat is how long a service takes to start in a year.
var tomcat = [2]time.Duration{3 * time.Second, 8 * time.Second}

// Run simulates one from a seed, or the part of it before ctx ends.
func (y *Year) Run(ctx context.Context, seed uint64) {
	w := newWorld(Options{Seed: seed, Pair: y.Standby, Timing: y.Profile, Trace: 60})
	w.quiet, w.starts = true, tomcat
	y.Events = map[string]int{}
	w.run(time.Minute)
	m := w.meter(0)
	m.bound = w.bound(w.timing, 0)
	begun := w.now
	for day := range 365 {
		for _, e := range w.agenda(day) {
			y.Events[e.name]++
			w.log("day %d: %s", day, e.name)
			w.limit()
			e.do(w)
			w.untilWell()
			w.forget()
		}
		if left := time.Duration(day+1)*24*time.Hour - (w.now - begun + w.aged); left > 0 {
			w.age(left)
		}
		if w.fail != nil || ctx.Err() != nil {
			break
		}
	}
	was := m.reset()
	y.Outages, y.Down, y.Nobody, y.Longest, y.Idle = was.n, was.total, was.nobody, was.worst, was.idle
	y.Paused = was.paused
	y.Err, y.Trace = w.fail, w.Trace()
}

// incident is an event in a year.
type incident struct {
	name string
	do   func(w *World)
}

// agenda lists the incidents of a day, in order.
func (w *World) agenda(day int) (all []incident) {
	all = append(all, incident{"restarts of the service at night, on both nodes", func(w *World) {
		for _, m := range w.members() {
			i := w.index("g1", "service")
			if t := &m.things[i]; m.up && t.on {
				w.crashes++
				m.turnOff(i, "it is restarted")
			}
			w.untilWell()
		}
	}})
	for _, m := range w.nodes {
		pause := incident{"pauses of a machine for a snapshot, of 0.2 to 7 s", func(w *World) { w.snapshot(m) }}
		all = append(all, pause, pause)
	}
	if day%30 == 14 && day < 360 {
		all = append(all, incident{"patches: both nodes are drained and rebooted", func(w *World) {
			for _, m := range w.members() {
				w.patch(m)
			}
		}})
	}
	if day%10 == 5 && day < 360 {
		all = append(all, incident{"changes of the configuration", (*World).change})
	}
	switch {
	case day == 199:
		all = append(all, incident{"power cuts of the site", func(w *World) {
			for _, m := range w.nodes {
				w.powerCut(m)
			}
		}})
	case day%7 == 3:
		all = append(all, weekly[w.lrng.IntN(len(weekly))])
	}
	return all
}

// weekly are the faults of which one happens in a week.
var weekly = []incident{
	{"power cuts of the owner", func(w *World) { w.powerCut(w.ownerOf(0)) }},
	{"power cuts of the standby", func(w *World) { w.powerCut(w.standbyOf(0)) }},
	{"power cuts of the witness", func(w *World) { w.powerCut(w.nodes[2]) }},
	{"crashes of the service, three in a minute", func(w *World) {
		for range 3 {
			w.killService(true)
			w.run(w.now + 20*time.Second)
		}
	}},
	{"hangs of the service", func(w *World) {
		m, i := w.ownerOf(0), w.index("g1", "service")
		m.things[i].hangs = w.now
		m.askAbout(i)
	}},
	{"minutes without the database", func(w *World) {
		i := w.index("g1", "service")
		w.setSick(i, []health.Outcome{health.Wrong, health.Timeout}[w.lrng.IntN(2)])
		w.run(w.now + w.drawn(time.Minute, 5*time.Minute))
		w.setSick(i, "")
	}},
	{"cables out", func(w *World) {
		m := w.ownerOf(0)
		w.plug(m, true)
		w.run(w.now + w.drawn(time.Second, 5*time.Minute))
		w.plug(m, false)
	}},
	{"address conflicts", func(w *World) {
		i := w.index("g1", "address")
		w.setTaken(i, true)
		w.run(w.now + w.drawn(time.Second, 5*time.Minute))
		w.setTaken(i, false)
	}},
	{"owners cut off", func(w *World) { w.cutFor(w.ownerOf(0), true, true, w.drawn(time.Second, time.Minute)) }},
	{"agents killed", func(w *World) { w.ownerOf(0).endAgent() }},
	{"owners that are paused", func(w *World) { w.ownerOf(0).freeze(w.drawn(time.Second, 30*time.Second)) }},
}

func (w *World) members() (out []*machine) {
	for _, m := range w.nodes {
		if !m.witness {
			out = append(out, m)
		}
	}
	return out
}

// ownerOf is the owner of a group, or the next one.
func (w *World) ownerOf(g int) *machine {
	if m := w.byName[w.latest().Groups[w.shape.Groups[g].Name].Owner]; m != nil {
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
		w.after(w.drawn(30*time.Second, 3*time.Minute), nil, m.powerOn)
	}
}

// order gives an administrator's command to the leader, as soon as there is one.
func (w *World) order(c cluster.Proposal) {
	for range 1000 {
		if l := w.leader(); l != nil {
			c.At, c.By, c.Reason = l.p.m.wall(), l.p.m.name, cluster.Reason{Rule: cluster.RuleNode, Text: "an administrator"}
			l.p.append(&c)
			return
		}
		w.run(w.now + 100*time.Millisecond)
	}
	w.broken("nobody leads")
}

// patch drains a node, reboots it and resumes it.
func (w *World) patch(m *machine) {
	w.order(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: m.name, Admin: cluster.AdminDrain}})
	for range 600 {
		if w.run(w.now + 100*time.Millisecond); w.ownerOf(0) != m {
			break
		}
	}
	m.stop(func() {})
	w.run(w.now + time.Second)
	m.powerOff()
	w.run(w.now + time.Minute)
	m.boot()
	w.run(w.now + 10*time.Second)
	w.order(cluster.Proposal{Command: cluster.SetNodeAdmin{Node: m.name, Admin: cluster.AdminUp}})
	w.untilWell()
}

// change applies a configuration with other limits.
func (w *World) change() {
	st := w.latest()
	p, text := w.configurationOf(0)
	w.order(cluster.Proposal{
		Command: cluster.ApplyConfig{Policy: &p, Text: text, KernelLease: st.KernelLease, BaseVersion: st.ConfigVersion},
	})
}

// untilWell lets time pass until shortly after everything is online.
func (w *World) untilWell() {
	for end := w.now + time.Hour; w.fail == nil; {
		w.run(w.now + time.Second)
		missing := cmp.Or(w.offline(), w.cold())
		if missing == "" {
			return
		}
		if w.now > end {
			w.broken("not well after an hour: %s", missing)
		}
	}
}

// cold returns what is not yet restored after an incident, although all groups are served.
func (w *World) cold() string {
	for _, m := range w.nodes {
		if !m.well() || slices.Contains(w.net.cut[m.i], true) {
			return m.name + " is not well"
		}
	}
	for i := range w.keys {
		for _, m := range w.nodes {
			if !w.keys[i].address && m.things[i].on && m.answer(i) != health.Pass ||
				!m.witness && w.keys[i].everyNode && !m.things[i].on {
				return m.name + " does not serve " + w.keys[i].resource
			}
		}
	}
	return ""
}

// limit resets the limits of commands and events of a run.
func (w *World) limit() {
	w.maxEvents, w.maxCommands = w.Stats.Events+maxEvents, len(w.truth)+maxCommands
}

// forget takes a snapshot on every node, and drops the states before it: a year has thousands.
func (w *World) forget() {
	newest := uint64(len(w.truth) - 1)
	for _, m := range w.nodes {
		if m.proc == nil || m.proc.raft.applied != newest {
			return
		}
	}
	for _, m := range w.nodes {
		m.disk.snapshot = newest
	}
	for i := len(w.truth) - 2; i >= 0 && w.truth[i].state.Index > 0; i-- {
		w.truth[i].state = cluster.State{}
	}
}
