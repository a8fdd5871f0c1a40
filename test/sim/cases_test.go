package sim

import (
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// pair is a fixture of two members and a witness with the default limits.
type pair struct {
	t *testing.T
	w *World
	m *meter
}

func newPair(t *testing.T, standby cluster.Standby, side bool) *pair {
	w := newWorld(Options{Seed: 1, Pair: standby, Side: side, Timing: lease.LAN, Trace: 100_000})
	w.quiet = true
	p := &pair{t: t, w: w}
	w.run(20 * time.Second)
	p.m = w.meter(0)
	p.pass(time.Hour)
	return p
}

func (p *pair) pass(d time.Duration) {
	p.w.age(d)
	p.run(time.Second)
}

func (p *pair) run(d time.Duration) { p.w.run(p.w.now + d) }

func (p *pair) owner() *machine { return p.w.byName[p.w.latest().Groups["g1"].Owner] }

func (p *pair) other() *machine {
	for _, m := range p.w.nodes {
		if m != p.owner() && !m.witness {
			return m
		}
	}
	return nil
}

func (p *pair) kill(m *machine) {
	p.w.crashes++
	m.turnOff(p.w.index("g1", "service"), "kill -9")
}

func standby(w *World) bool { return w.keys[w.index("g1", "service")].everyNode }

// partitionMembers cuts the link between the members. The witness relays their messages.
func (p *pair) part() {
	a, b := p.owner().i, p.other().i
	p.w.net.carried, p.w.net.cut[a][b], p.w.net.cut[b][a] = true, true, true
}

func (p *pair) setSick(how health.Outcome) { p.w.setSick(p.w.index("g1", "service"), how) }

func (p *pair) take(on bool) {
	p.w.setTaken(p.w.index("g1", "address"), on)
}

func (p *pair) group(command cluster.Command) {
	c := cluster.Proposal{Command: command, At: p.w.leader().p.m.wall(),
		Reason: cluster.Reason{Rule: cluster.RuleNode, Text: "an administrator"}}
	p.w.leader().p.append(&c)
}

// TestGroupRecoversWithinBound replays violations of L1 that were found on real clusters with default
// settings.
func TestNoNodeIdlesBesideADeadService(t *testing.T) {
	for _, c := range []struct {
		name    string
		standby cluster.Standby
		within  time.Duration // maximum total downtime
		do      func(p *pair)
	}{
		{"the service of a hot pair is killed three times in a minute", cluster.StandbyHot, 3 * time.Second, func(p *pair) {
			for range 3 {
				p.kill(p.owner())
				p.run(20 * time.Second)
			}
		}},
		{"the service of a hot pair is killed ten times in five minutes", cluster.StandbyHot, 10 * time.Second,
			func(p *pair) {
				for range 10 {
					p.kill(p.owner())
					p.run(30 * time.Second)
				}
			}},
		{"the service of the standby is killed twice, then the owner's", cluster.StandbyHot, 3 * time.Second,
			func(p *pair) {
				for range 2 {
					p.kill(p.other())
					p.run(20 * time.Second)
				}
				p.kill(p.owner())
				p.run(time.Minute)
			}},
		{"a health page says 500 on both nodes for four minutes", cluster.StandbyHot, 245 * time.Second, func(p *pair) {
			p.setSick(health.Wrong)
			p.run(4 * time.Minute)
			p.setSick("")
			p.run(2 * time.Minute)
		}},
		{"a health page hangs on both nodes for four minutes", cluster.StandbyHot, 245 * time.Second, func(p *pair) {
			p.setSick(health.Timeout)
			p.run(4 * time.Minute)
			p.setSick("")
			p.run(2 * time.Minute)
		}},
		{"a health page says 500 for four minutes, cold standby", cluster.StandbyCold, 245 * time.Second, func(p *pair) {
			p.setSick(health.Wrong)
			p.run(4 * time.Minute)
			p.setSick("")
			p.run(2 * time.Minute)
		}},
		{"a log shipper with restart_action none dies, then the service", cluster.StandbyHot, 300 * time.Millisecond,
			func(p *pair) {
				*p = *newPair(p.t, cluster.StandbyHot, true)
				p.owner().turnOff(p.w.index("g1", "shipper"), "kill -9")
				p.run(20 * time.Second)
				p.kill(p.owner())
				p.run(time.Minute)
			}},
		{"the same with a cold standby", cluster.StandbyCold, 3 * time.Second, func(p *pair) {
			*p = *newPair(p.t, cluster.StandbyCold, true)
			p.owner().turnOff(p.w.index("g1", "shipper"), "kill -9")
			p.run(20 * time.Second)
			p.kill(p.owner())
			p.run(time.Minute)
		}},
		{"a cold group fails twice, moves, and its new owner loses power", cluster.StandbyCold, 15 * time.Second,
			func(p *pair) {
				for range 2 {
					p.kill(p.owner())
					p.run(20 * time.Second)
				}
				p.owner().powerOff()
				p.run(time.Minute)
			}},
		{"a cold group fails twice, moves, and its new owner is drained", cluster.StandbyCold, 15 * time.Second,
			func(p *pair) {
				for range 2 {
					p.kill(p.owner())
					p.run(20 * time.Second)
				}
				from := p.owner()
				p.group(cluster.SetNodeAdmin{Node: from.name, Admin: cluster.AdminDrain})
				p.run(time.Minute)
				if p.owner() == from {
					p.t.Errorf("a drained node still owns the group: %s", p.w.latest().Groups["g1"].Why.Text)
				}
			}},
		{"the carrier of the owner goes for 5 s, three times", cluster.StandbyHot, 3 * 3100 * time.Millisecond, func(p *pair) {
			for range 3 {
				m := p.owner()
				p.w.plug(m, true)
				p.run(5 * time.Second)
				p.w.plug(m, false)
				p.run(6 * time.Second)
			}
			p.run(time.Minute)
		}},
		{"the address is in use at the start, and free a minute later", cluster.StandbyHot, 65 * time.Second,
			func(p *pair) {
				p.group(cluster.SetGroupAdmin{Group: "g1", Offline: true})
				p.run(5 * time.Second)
				p.take(true)
				p.group(cluster.SetGroupAdmin{Group: "g1"})
				p.m.reset()
				p.run(time.Minute)
				p.take(false)
				p.run(time.Minute)
			}},
		{"the clocks are a year ahead during a failover, and right afterwards", cluster.StandbyHot, 300 * time.Millisecond,
			func(p *pair) {
				for _, m := range p.w.nodes {
					m.skew += aYear
				}
				p.kill(p.owner())
				p.run(20 * time.Second)
				for _, m := range p.w.nodes {
					m.skew -= aYear
				}
				p.pass(24 * time.Hour)
				p.kill(p.owner())
				p.run(time.Minute)
			}},
		{"the members do not reach each other, and the owner's service dies again and again", cluster.StandbyHot,
			3 * time.Second, func(p *pair) {
				from := p.owner()
				p.part()
				for range 100 {
					p.kill(from)
					p.run(300 * time.Millisecond)
				}
				if p.owner() == from {
					p.t.Errorf("%s still owns the group: %s", from.name, p.w.latest().Groups["g1"].Why.Text)
				}
				clear(p.w.net.cut[from.i])
				clear(p.w.net.cut[p.owner().i])
				p.run(time.Minute)
			}},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPair(t, c.standby, false)
			if p.m.reset(); !p.m.served {
				t.Fatalf("not served before anything happens\n%s", p.w.Trace())
			}
			c.do(p)
			was := p.m.reset()
			t.Logf("%s without service in %d outages, the longest %s", was.total.Round(time.Millisecond), was.n,
				was.worst.Round(time.Millisecond))
			if p.w.fail != nil {
				t.Fatal(p.w.fail)
			}
			if was.total > c.within || !p.m.served {
				t.Errorf("more than %s, and down at the end: %v; %s", c.within, !p.m.served, p.w.latest().Groups["g1"].Why.Text)
			}
			for _, m := range p.w.nodes {
				if !m.witness && m.well() && !m.things[p.w.index("g1", "service")].on && standby(p.w) {
					t.Errorf("nobody starts the standby on %s again", m.name)
				}
			}
		})
	}
}

// TestFilterDisabledDuringAgentRestart disables the filter while the owner's agent restarts, and then freezes
// the owner. The new agent may have obtained a lease with the previous timing, which relies on the filter
// (S1). Random runs rarely reach this case.
func TestTheGateIsSwitchedOffWhileTheAgentRestarts(t *testing.T) {
	without, err := lease.Derive(lease.LAN, lease.Address, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	for seed, tried := uint64(0), 0; tried < 40; seed++ {
		w := newWorld(Options{Seed: seed, Pair: cluster.StandbyHot, Timing: lease.Standard, Trace: 100})
		w.quiet = true
		p := &pair{t: t, w: w}
		p.run(40 * time.Second)
		owner := p.owner()
		if w.leader().p.m == owner {
			continue // The leader would already know the new configuration.
		}
		tried++
		w.timings = append(w.timings, without)
		policy, text := w.configurationOf(1)
		owner.proc.freeze(time.Minute)
		p.group(cluster.ApplyConfig{Policy: &policy, Text: text,
			KernelLease: string(without.Layer), BaseVersion: w.latest().ConfigVersion})
		p.run(100 * time.Millisecond)
		owner.disk.snapshot = 0 // The new agent must start without a configuration.
		owner.endAgent()
		p.run(w.upTo(2 * time.Second))
		owner.freeze(time.Minute)
		p.run(30 * time.Second)
		if w.fail != nil {
			t.Fatalf("seed %d: %v\n%s", seed, w.fail, w.Trace())
		}
		if p.owner() == owner || w.latest().KernelLease != string(without.Layer) {
			t.Fatalf("seed %d: nothing was taken over without the gate\n%s", seed, w.Trace())
		}
	}
}
