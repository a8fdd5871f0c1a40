package sim

import (
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// pair is a fixture of two members and a witness with the default limits.
type pair struct {
	t     *testing.T
	world *World
	meter *outageMeter
}

func newPair(t *testing.T, standby cluster.Standby, optionalResource bool) *pair {
	w := newWorld(Options{Seed: 1, Pair: standby, OptionalResource: optionalResource, Timing: lease.LAN,
		TraceLines: 100_000})
	w.faultsOff = true
	p := &pair{t: t, world: w}
	w.runUntil(20 * time.Second)
	p.meter = w.startMeter(0)
	p.skipTime(time.Hour)
	return p
}

func (p *pair) skipTime(d time.Duration) {
	p.world.skipTime(d)
	p.run(time.Second)
}

func (p *pair) run(d time.Duration) { p.world.runUntil(p.world.now + d) }

func (p *pair) owner() *machine { return p.world.byName[p.world.latestState().Groups["g1"].Owner] }

func (p *pair) standby() *machine {
	for _, m := range p.world.nodes {
		if m != p.owner() && !m.witness {
			return m
		}
	}
	return nil
}

func (p *pair) killService(m *machine) {
	p.world.crashes++
	m.deactivate(p.world.resourceIndex("g1", "service"), "kill -9")
}

func hasHotStandby(w *World) bool { return w.specs[w.resourceIndex("g1", "service")].everyNode }

// partitionMembers cuts the link between the members. The witness relays their messages.
func (p *pair) partitionMembers() {
	a, b := p.owner().index, p.standby().index
	p.world.net.relaying, p.world.net.cut[a][b], p.world.net.cut[b][a] = true, true, true
}

func (p *pair) setDependencyFailure(how health.Outcome) {
	p.world.setDependencyFailure(p.world.resourceIndex("g1", "service"), how)
}

func (p *pair) setVIPConflict(on bool) {
	p.world.setVIPConflict(p.world.resourceIndex("g1", "address"), on)
}

func (p *pair) submit(command cluster.Command) {
	c := cluster.Proposal{Command: command, At: p.world.leader().agent.machine.wall(),
		Reason: cluster.Reason{Rule: cluster.RuleNode, Message: catalog.Quote("an administrator")}}
	p.world.leader().agent.appendCommand(&c)
}

// disableFilter applies a configuration in which only the lifetime of an address enforces its lease.
func (p *pair) disableFilter() {
	without, err := lease.Derive(lease.LAN, lease.Address, lease.Overrides{})
	if err != nil {
		p.t.Fatal(err)
	}
	w := p.world
	w.timings = append(w.timings, without)
	policy, text := w.drawConfigWithTiming(len(w.timings) - 1)
	p.submit(cluster.ApplyConfig{Policy: &policy, Text: text,
		LeaseEnforcement: string(without.Layer), BaseVersion: w.latestState().ConfigVersion})
}

// TestGroupRecoversWithinBound replays violations of L1 that were found on real clusters with default
// settings.
func TestGroupRecoversWithinBound(t *testing.T) {
	for _, c := range []struct {
		name    string
		standby cluster.Standby
		within  time.Duration // maximum total downtime
		do      func(p *pair)
	}{
		{"the service of a hot pair is killed three times in a minute", cluster.StandbyHot, 3 * time.Second, func(p *pair) {
			for range 3 {
				p.killService(p.owner())
				p.run(20 * time.Second)
			}
		}},
		{"the service of a hot pair is killed ten times in five minutes", cluster.StandbyHot, 10 * time.Second,
			func(p *pair) {
				for range 10 {
					p.killService(p.owner())
					p.run(30 * time.Second)
				}
			}},
		{"the service of the standby is killed twice, then the owner's", cluster.StandbyHot, 3 * time.Second,
			func(p *pair) {
				for range 2 {
					p.killService(p.standby())
					p.run(20 * time.Second)
				}
				p.killService(p.owner())
				p.run(time.Minute)
			}},
		{"a health page returns 500 on both nodes for four minutes", cluster.StandbyHot, 245 * time.Second, func(p *pair) {
			p.setDependencyFailure(health.Wrong)
			p.run(4 * time.Minute)
			p.setDependencyFailure("")
			p.run(2 * time.Minute)
		}},
		{"a health page hangs on both nodes for four minutes", cluster.StandbyHot, 245 * time.Second, func(p *pair) {
			p.setDependencyFailure(health.Timeout)
			p.run(4 * time.Minute)
			p.setDependencyFailure("")
			p.run(2 * time.Minute)
		}},
		{"a health page returns 500 for four minutes, cold standby", cluster.StandbyCold, 245 * time.Second, func(p *pair) {
			p.setDependencyFailure(health.Wrong)
			p.run(4 * time.Minute)
			p.setDependencyFailure("")
			p.run(2 * time.Minute)
		}},
		{"a log shipper with restart_action none dies, then the service", cluster.StandbyHot, 300 * time.Millisecond,
			func(p *pair) {
				*p = *newPair(p.t, cluster.StandbyHot, true)
				p.owner().deactivate(p.world.resourceIndex("g1", "shipper"), "kill -9")
				p.run(20 * time.Second)
				p.killService(p.owner())
				p.run(time.Minute)
			}},
		{"a log shipper dies, then the service, cold standby", cluster.StandbyCold, 3 * time.Second, func(p *pair) {
			*p = *newPair(p.t, cluster.StandbyCold, true)
			p.owner().deactivate(p.world.resourceIndex("g1", "shipper"), "kill -9")
			p.run(20 * time.Second)
			p.killService(p.owner())
			p.run(time.Minute)
		}},
		{"a cold group fails twice, moves, and its new owner loses power", cluster.StandbyCold, 15 * time.Second,
			func(p *pair) {
				for range 2 {
					p.killService(p.owner())
					p.run(20 * time.Second)
				}
				p.owner().powerOff()
				p.run(time.Minute)
			}},
		{"a cold group fails twice, moves, and its new owner is drained", cluster.StandbyCold, 15 * time.Second,
			func(p *pair) {
				for range 2 {
					p.killService(p.owner())
					p.run(20 * time.Second)
				}
				from := p.owner()
				p.submit(cluster.SetNodeAdmin{Node: from.name, Admin: cluster.AdminDrain})
				p.run(time.Minute)
				if p.owner() == from {
					p.t.Errorf("a drained node still owns the group: %s", p.world.latestState().Groups["g1"].Why.Message.String())
				}
			}},
		{"the carrier of the owner is lost for 5 s, three times",
			cluster.StandbyHot, 3 * 3100 * time.Millisecond, func(p *pair) {
				for range 3 {
					m := p.owner()
					p.world.setUnplugged(m, true)
					p.run(5 * time.Second)
					p.world.setUnplugged(m, false)
					p.run(6 * time.Second)
				}
				p.run(time.Minute)
			}},
		{"the address is in use at the start, and free a minute later", cluster.StandbyHot, 65 * time.Second,
			func(p *pair) {
				p.submit(cluster.SetGroupAdmin{Group: "g1", Offline: true})
				p.run(5 * time.Second)
				p.setVIPConflict(true)
				p.submit(cluster.SetGroupAdmin{Group: "g1"})
				p.meter.reset()
				p.run(time.Minute)
				p.setVIPConflict(false)
				p.run(time.Minute)
			}},
		{"the clocks are a year ahead during a failover, and are then corrected", cluster.StandbyHot, 300 * time.Millisecond,
			func(p *pair) {
				for _, m := range p.world.nodes {
					m.wallSkew += oneYear
				}
				p.killService(p.owner())
				p.run(20 * time.Second)
				for _, m := range p.world.nodes {
					m.wallSkew -= oneYear
				}
				p.skipTime(24 * time.Hour)
				p.killService(p.owner())
				p.run(time.Minute)
			}},
		{"the members do not reach each other, and the owner's service dies again and again", cluster.StandbyHot,
			3 * time.Second, func(p *pair) {
				from := p.owner()
				p.partitionMembers()
				for range 100 {
					p.killService(from)
					p.run(300 * time.Millisecond)
				}
				if p.owner() == from {
					p.t.Errorf("%s still owns the group: %s", from.name, p.world.latestState().Groups["g1"].Why.Message.String())
				}
				clear(p.world.net.cut[from.index])
				clear(p.world.net.cut[p.owner().index])
				p.run(time.Minute)
			}},
	} {
		t.Run(c.name, func(t *testing.T) {
			p := newPair(t, c.standby, false)
			p.meter.reset()
			if !p.meter.available {
				t.Fatalf("the group is unavailable before the first fault\n%s", p.world.Trace())
			}
			c.do(p)
			was := p.meter.reset()
			t.Logf("%s without service in %d outages", was.total.Round(time.Millisecond), was.outages)
			if p.world.violation != nil {
				t.Fatal(p.world.violation)
			}
			if was.total > c.within || !p.meter.available {
				t.Errorf("downtime %s (limit %s), still down: %v; %s",
					was.total, c.within, !p.meter.available, p.world.latestState().Groups["g1"].Why.Message.String())
			}
			for _, m := range p.world.nodes {
				shouldRun := hasHotStandby(p.world) && !m.witness && m.isHealthy()
				if shouldRun && !m.resources[p.world.resourceIndex("g1", "service")].present {
					t.Errorf("the standby service on %s was not restarted", m.name)
				}
			}
		})
	}
}

// TestFilterDisabledDuringAgentRestart disables the filter while the owner's agent restarts, and then freezes
// the owner. The new agent may have obtained a lease with the previous timing, which relies on the filter
// (S1). Random runs rarely reach this case.
func TestFilterDisabledDuringAgentRestart(t *testing.T) {
	for seed, tried := uint64(0), 0; tried < 40; seed++ {
		w := newWorld(Options{Seed: seed, Pair: cluster.StandbyHot, Timing: lease.Standard, TraceLines: 100})
		w.faultsOff = true
		p := &pair{t: t, world: w}
		p.run(40 * time.Second)
		owner := p.owner()
		if w.leader().agent.machine == owner {
			continue // The leader would already know the new configuration.
		}
		tried++
		owner.agent.freeze(time.Minute)
		p.disableFilter()
		p.run(100 * time.Millisecond)
		owner.disk.snapshot = 0 // The new agent must start without a configuration.
		owner.exitAgent()
		p.run(w.upTo(2 * time.Second))
		owner.freeze(time.Minute)
		p.run(30 * time.Second)
		if w.violation != nil {
			t.Fatalf("seed %d: %v\n%s", seed, w.violation, w.Trace())
		}
		if p.owner() == owner || w.latestState().LeaseEnforcement != string(lease.Address) {
			t.Fatalf("seed %d: no takeover happened after the filter was disabled\n%s", seed, w.Trace())
		}
	}
}

// TestFilterDisabledDuringDrain disables the filter while the previous owner still has the VIP for its last connections.
// The filter must stay until they have ended (S1). Random runs rarely reach this case.
func TestFilterDisabledDuringDrain(t *testing.T) {
	run := func(seed uint64, weak Weakening) *World {
		w := newWorld(Options{Seed: seed, Weak: weak, Pair: cluster.StandbyHot, Timing: lease.LAN, TraceLines: 100})
		w.faultsOff = true
		p := &pair{t: t, world: w}
		p.run(40 * time.Second)
		for tries := 0; tries < 10 && !w.switchOverWithDrain(); tries++ {
			p.run(5 * time.Second)
		}
		p.run(100 * time.Millisecond)
		p.disableFilter()
		p.run(10 * time.Second)
		return w
	}
	caught := 0
	for seed := range uint64(20) {
		if w := run(seed, ""); w.violation != nil {
			t.Fatalf("seed %d: %v\n%s", seed, w.violation, w.Trace())
		}
		if err := run(seed, WeakDrainUnguarded).violation; err != nil && strings.HasPrefix(err.Error(), "S1") {
			caught++
		}
	}
	if caught == 0 {
		t.Error("no violation without the safeguard: the scenario does not reach it")
	}
	t.Logf("without the safeguard, %d runs violate S1", caught)
}
