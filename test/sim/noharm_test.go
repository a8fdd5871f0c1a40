package sim

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// defaultPair returns two healthy members and a witness with the default timing.
func defaultPair(t *testing.T, seed uint64, standby cluster.Standby) *pair {
	return defaultPairWith(t, Options{Seed: seed, Pair: standby})
}

func defaultPairWith(t *testing.T, o Options) *pair {
	o.TraceLines = *traceLen
	w := newWorld(o)
	w.faultsOff = true
	p := &pair{t: t, world: w}
	p.run(2*time.Minute + w.upTo(time.Second))
	p.meter = w.startMeter(0)
	return p
}

func TestPausesOfTenSecondsDoNoHarm(t *testing.T) {
	for name, pause := range map[string]func(*machine, time.Duration){"machine": (*machine).freeze,
		"network": (*machine).pauseNetwork, "link": (*machine).pauseLink, "service": (*machine).pauseServices} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(14) {
				p := defaultPair(t, seed, []cluster.Standby{cluster.StandbyHot, cluster.StandbyCold}[seed%2])
				affected := 1 + seed/2 // every set of the three machines
				p.world.checkNoHarm(10*time.Second, func() {
					for i, m := range p.world.nodes {
						if affected&(1<<i) != 0 {
							pause(m, 10*time.Second)
						}
					}
				})
				if p.world.violation != nil {
					t.Fatalf("seed %d: %v\n%s", seed, p.world.violation, p.world.Trace())
				}
			}
			// The check must be able to fail.
			p := defaultPair(t, 1, cluster.StandbyHot)
			p.world.checkNoHarm(14*time.Second, func() { pause(p.owner(), 14*time.Second) })
			if p.world.violation == nil || !strings.HasPrefix(p.world.violation.Error(), "L4") {
				t.Errorf("a pause of 14 s: got %v, want a violation of L4", p.world.violation)
			}
		})
	}
}

func TestOwnerReconnectsLastAfterSwitchOutage(t *testing.T) {
	for late, wantTakeovers := range map[time.Duration]int{10 * time.Second: 0, 15 * time.Second: 1} {
		p := defaultPair(t, 1, cluster.StandbyHot)
		owner, before := p.owner(), p.world.Stats.Takeovers
		for _, m := range p.world.nodes {
			m.pauseNetwork(30 * time.Second)
		}
		p.world.after(30*time.Second+1, nil, func() { owner.pauseNetwork(late) })
		p.run(time.Minute)
		got := p.world.Stats.Takeovers - before
		if got != wantTakeovers || p.world.violation != nil || p.world.describeOffline() != "" {
			t.Errorf("%v late: %d takeovers, want %d (%v)\n%s", late, got, wantTakeovers, p.world.violation, p.world.Trace())
		}
		if wantTakeovers == 0 && p.owner() != owner {
			t.Errorf("%v late: the group has moved\n%s", late, p.world.Trace())
		}
	}
}

func TestElectionDoesNotDelayFailover(t *testing.T) {
	tried := 0
	for seed := range uint64(30) {
		p := defaultPair(t, seed, cluster.StandbyHot)
		if p.world.leader().agent.machine != p.owner() {
			continue
		}
		tried++
		p.owner().powerOff()
		p.run(time.Minute)
		if outage := p.meter.reset().total; outage > 13*time.Second || p.world.violation != nil {
			t.Fatalf("seed %d: an outage of %v (%v)\n%s", seed, outage, p.world.violation, p.world.Trace())
		}
	}
	if tried == 0 {
		t.Fatal("the owner was never the leader")
	}
}

func TestRulesetFlushOnFrozenOwnerCausesNoSplitBrain(t *testing.T) {
	for seed := range uint64(20) {
		p := defaultPair(t, seed, cluster.StandbyHot)
		owner := p.owner()
		owner.freeze(time.Minute)
		owner.flushRuleset()
		p.run(20 * time.Second)
		if p.owner() == owner || p.world.Stats.ExcusedVIPOverlaps > 0 || p.world.violation != nil {
			t.Fatalf("seed %d: owner %s, %d overlaps (%v)\n%s",
				seed, p.owner().name, p.world.Stats.ExcusedVIPOverlaps, p.world.violation,
				p.world.Trace())
		}
	}
}

// If the VIP expired first, a service that depends on it would be stopped just before it could be frozen.
func TestVIPLifetimeDoesNotExpireBeforeLease(t *testing.T) {
	for seed := range uint64(40) {
		p := defaultPair(t, seed, cluster.StandbyHot)
		owner := p.owner()
		owner.pauseNetwork(time.Minute)
		p.run(time.Second)
		p.run(owner.simDuration(owner.agent.lease.Until().Sub(owner.clock())) - time.Millisecond)
		if !owner.resources[p.world.resourceIndex("g1", "address")].present {
			t.Fatalf("seed %d: the address is gone\n%s", seed, p.world.Trace())
		}
	}
}
