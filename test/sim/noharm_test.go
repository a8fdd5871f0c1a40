package sim

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
)

// defaultPair returns two healthy members and a witness with the default timing.
func defaultPair(t *testing.T, seed uint64, standby cluster.Standby) *pair {
	w := newWorld(Options{Seed: seed, Pair: standby, Trace: 40})
	w.quiet = true
	p := &pair{t: t, w: w}
	p.run(2*time.Minute + w.upTo(time.Second))
	p.m = w.meter(0)
	return p
}

func TestPausesOfTenSecondsDoNoHarm(t *testing.T) {
	for name, pause := range map[string]func(*machine, time.Duration){"machine": (*machine).freeze,
		"network": (*machine).pauseNetwork, "link": (*machine).pauseLink, "service": (*machine).pauseServices} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(14) {
				p := defaultPair(t, seed, []cluster.Standby{cluster.StandbyHot, cluster.StandbyCold}[seed%2])
				affected := 1 + seed/2 // every set of the three machines
				p.w.checkNoHarm(10*time.Second, func() {
					for i, m := range p.w.nodes {
						if affected&(1<<i) != 0 {
							pause(m, 10*time.Second)
						}
					}
				})
				if p.w.fail != nil {
					t.Fatalf("seed %d: %v\n%s", seed, p.w.fail, p.w.Trace())
				}
			}
			// The check must be able to fail.
			p := defaultPair(t, 1, cluster.StandbyHot)
			p.w.checkNoHarm(14*time.Second, func() { pause(p.owner(), 14*time.Second) })
			if p.w.fail == nil || !strings.HasPrefix(p.w.fail.Error(), "L4") {
				t.Errorf("a pause of 14 s: got %v, want a violation of L4", p.w.fail)
			}
		})
	}
}

func TestTheOwnersSwitchPortMayReturnLast(t *testing.T) {
	for late, wantTakeovers := range map[time.Duration]int{10 * time.Second: 0, 15 * time.Second: 1} {
		p := defaultPair(t, 1, cluster.StandbyHot)
		owner, before := p.owner(), p.w.Stats.Takeovers
		for _, m := range p.w.nodes {
			m.pauseNetwork(30 * time.Second)
		}
		p.w.after(30*time.Second+1, nil, func() { owner.pauseNetwork(late) })
		p.run(time.Minute)
		if got := p.w.Stats.Takeovers - before; got != wantTakeovers || p.w.fail != nil || p.w.offline() != "" {
			t.Errorf("%v late: %d takeovers, want %d (%v)\n%s", late, got, wantTakeovers, p.w.fail, p.w.Trace())
		}
		if wantTakeovers == 0 && p.owner() != owner {
			t.Errorf("%v late: the group has moved\n%s", late, p.w.Trace())
		}
	}
}

func TestAnElectionDoesNotDelayAFailover(t *testing.T) {
	tried := 0
	for seed := range uint64(30) {
		p := defaultPair(t, seed, cluster.StandbyHot)
		if p.w.leader().p.m != p.owner() {
			continue
		}
		tried++
		p.owner().powerOff()
		p.run(time.Minute)
		if outage := p.m.reset().total; outage > 13*time.Second || p.w.fail != nil {
			t.Fatalf("seed %d: an outage of %v (%v)\n%s", seed, outage, p.w.fail, p.w.Trace())
		}
	}
	if tried == 0 {
		t.Fatal("the owner was never the leader")
	}
}

func TestAFlushBesideAFrozenAgentCausesNoSplitBrain(t *testing.T) {
	for seed := range uint64(20) {
		p := defaultPair(t, seed, cluster.StandbyHot)
		owner := p.owner()
		owner.freeze(time.Minute)
		owner.flush()
		p.run(20 * time.Second)
		if p.owner() == owner || p.w.Stats.ExcusedHeld > 0 || p.w.fail != nil {
			t.Fatalf("seed %d: owner %s, %d overlaps (%v)\n%s", seed, p.owner().name, p.w.Stats.ExcusedHeld, p.w.fail,
				p.w.Trace())
		}
	}
}

// If the VIP expired first, a service that depends on it would be stopped just before it could be frozen.
func TestTheAddressLifetimeDoesNotExpireBeforeTheLease(t *testing.T) {
	for seed := range uint64(40) {
		p := defaultPair(t, seed, cluster.StandbyHot)
		owner := p.owner()
		owner.pauseNetwork(time.Minute)
		p.run(time.Second)
		p.run(owner.span(owner.proc.lease.Until().Sub(owner.clock())) - time.Millisecond)
		if !owner.things[p.w.index("g1", "address")].on {
			t.Fatalf("seed %d: the address is gone\n%s", seed, p.w.Trace())
		}
	}
}
