package sim

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// forFencedPairs runs a scenario with an exclusive service and working fence devices, with each kind of witness and
// with each member as the leader.
func forFencedPairs(t *testing.T, scenario func(p *pair)) {
	for name, pairing := range map[string]Pairing{"witness node": "", "witness store": WithWitnessStore} {
		t.Run(name, func(t *testing.T) {
			for seed := range uint64(4) {
				p := defaultPairWith(t, Options{Seed: seed, Pair: cluster.StandbyCold, Pairing: pairing, Fencing: true})
				p.makeLeader([]*machine{p.owner(), p.standby()}[seed%2])
				scenario(p)
				p.require(true, "")
			}
		})
	}
}

// Nothing on the owner can stop the service, so only the device provides S2.
func TestFencingStopsServiceOfHungOwner(t *testing.T) {
	forFencedPairs(t, func(p *pair) {
		owner := p.owner()
		owner.agent.freeze(time.Hour)
		owner.supervisor.freeze(time.Hour)
		p.run(2 * time.Minute)

		p.require(p.world.Stats.ExcusedServiceOverlaps == 0, "the service ran twice")
		p.require(p.owner() != owner && p.world.Stats.FencedTakeovers == 1, "the group was not taken from a fenced owner")
	})
}

func TestHangingFenceDeviceDelaysFailoverByOneMinute(t *testing.T) {
	forFencedPairs(t, func(p *pair) {
		p.world.fence.maxDelay = 1000 * time.Hour
		owner := p.owner()
		owner.powerOff()

		p.run(70 * time.Second)
		p.require(p.owner() == owner, "the takeover did not wait for the device")
		p.run(10 * time.Second)
		p.require(p.owner() != owner, "the takeover still waits for the device")
	})
}

func TestPausesOfTenSecondsCauseNoFencing(t *testing.T) {
	forFencedPairs(t, func(p *pair) {
		for _, pause := range []func(*machine, time.Duration){(*machine).freeze, (*machine).pauseNetwork, (*machine).pauseLink} {
			for _, affected := range [][]*machine{{p.owner()}, {p.standby()}, p.world.nodes} {
				p.world.checkNoHarm(10*time.Second, func() {
					for _, m := range affected {
						pause(m, 10*time.Second)
					}
				})
				p.run(time.Minute)
			}
		}
	})
}
