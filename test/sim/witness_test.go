package sim

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

func TestWitnessStoreUnderRandomFaults(t *testing.T) {
	runs := max(1, *seeds/5)
	o := Options{Pairing: WithWitnessStore, Profile: Profile(*profileFlag)}
	total, seed, err := findViolation(o, *firstSeed, runs, "")
	if err != nil {
		o.Seed, o.TraceLines = seed, *traceLen
		_, trace, _ := Run(o)
		t.Fatalf("seed %d: %v\n%s", seed, err, trace)
	}
	if runs >= 20 && (total.WitnessReleases < runs/2 || total.Takeovers < runs/4) {
		t.Errorf("too few releases or takeovers: %d and %d in %d runs", total.WitnessReleases, total.Takeovers, runs)
	}
	t.Logf("%d runs, %d releases of the witness vote, %d takeovers", runs, total.WitnessReleases, total.Takeovers)
}

// storePair returns two healthy members and a witness store with the default timing.
func storePair(t *testing.T, seed uint64, standby cluster.Standby) *pair {
	p := defaultPairWith(t, Options{Seed: seed, Pair: standby, Pairing: WithWitnessStore})
	p.require(p.world.hasNormalVoters(), "the witness vote is not free")
	return p
}

// forStorePairs runs a scenario with hot and cold standbys, and with each member as the leader.
func forStorePairs(t *testing.T, scenario func(p *pair)) {
	for seed := range uint64(max(2, *seeds/20)) {
		p := storePair(t, seed, []cluster.Standby{cluster.StandbyHot, cluster.StandbyCold}[(seed+seed/2)%2])
		p.makeLeader([]*machine{p.owner(), p.standby()}[seed%2])
		scenario(p)
		p.require(true, "")
	}
}

// require ends the test if the condition is false or a guarantee was violated.
func (p *pair) require(condition bool, format string, args ...any) {
	p.t.Helper()
	if w := p.world; !condition || w.violation != nil {
		p.t.Fatalf("seed %d: %s (violation: %v)\n%s", w.opt.Seed, fmt.Sprintf(format, args...), w.violation, w.Trace())
	}
}

func (p *pair) makeLeader(m *machine) {
	m.agent.campaign(false)
	p.run(100 * time.Millisecond)
	p.require(p.world.leader() == m.agent.controller, "%s is not the leader", m.name)
}

// requireRecovery checks that the group is online and the witness vote becomes free without an administrator.
func (p *pair) requireRecovery() {
	p.t.Helper()
	p.world.awaitNormalVoters()
	p.world.awaitIncidents()
	p.require(true, "no recovery")
}

func TestWitnessStoreDelaysFailoverByAtMostTwoSeconds(t *testing.T) {
	outage := func(p *pair, ownerLeads bool) time.Duration {
		owner := p.owner()
		if ownerLeads {
			p.makeLeader(owner)
		} else {
			p.makeLeader(p.standby())
		}
		owner.powerOff()
		p.run(time.Minute)
		p.require(p.owner() != owner && p.world.isGroupAvailable(0), "no failover")
		return p.meter.reset().total
	}
	for _, ownerLeads := range []bool{true, false} {
		var withNode, withStore []time.Duration
		for seed := range uint64(max(4, *seeds/10)) {
			withNode = append(withNode, outage(defaultPair(t, seed, cluster.StandbyHot), ownerLeads))
			withStore = append(withStore, outage(storePair(t, seed, cluster.StandbyHot), ownerLeads))
		}
		t.Logf("the owner leads: %t; witness node %v to %v, witness store %v to %v", ownerLeads,
			slices.Min(withNode), slices.Max(withNode), slices.Min(withStore), slices.Max(withStore))
		if slices.Max(withStore) > slices.Min(withNode)+2*time.Second {
			t.Error("the slowest failover with a store is more than 2 s behind the fastest with a witness node")
		}
	}
}

func TestPausesDoNoHarmWithWitnessStore(t *testing.T) {
	const pauseLength = 10 * time.Second
	pauseAllTraffic := func(m *machine, d time.Duration) {
		m.pauseNetwork(d)
		if !m.world.store.unreachable[m.index] {
			m.world.cutStoreFor(d, m)
		}
	}
	for name, pause := range map[string]func(*machine, time.Duration){"machine": (*machine).freeze,
		"network between the members": (*machine).pauseNetwork, "network": pauseAllTraffic} {
		for _, storeLost := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, store lost: %t", name, storeLost), func(t *testing.T) {
				forStorePairs(t, func(p *pair) {
					if storeLost {
						p.world.cutStoreFor(time.Hour, p.world.nodes...)
						p.run(90 * time.Second) // The notifications about the store are not caused by the pause.
					}
					// The later pauses fall into the time in which the vote of an earlier one is being released.
					for _, affected := range [][]*machine{{p.standby()}, {p.owner()}, p.world.nodes, {p.standby()}} {
						p.world.checkNoHarm(pauseLength, func() {
							for _, m := range affected {
								pause(m, pauseLength)
							}
						})
					}
				})
			})
		}
	}
}

func TestGracefulShutdownWithWitnessStore(t *testing.T) {
	for name, choose := range map[string]func(*pair) *machine{"owner": (*pair).owner, "standby": (*pair).standby} {
		t.Run(name, func(t *testing.T) {
			forStorePairs(t, func(p *pair) {
				stopping, takeovers := choose(p), p.world.Stats.Takeovers
				stopping.agent.shutDown(func() {})
				p.run(25 * time.Second)
				p.require(!stopping.up, "the shutdown is still waiting")
				p.run(time.Minute)
				p.require(p.world.isGroupAvailable(0) && p.world.Stats.Takeovers == takeovers, "no switchover")
				// A cold standby has to start its service, as with a witness node.
				switch outage := p.meter.reset().total; {
				case name == "standby":
					p.require(outage == 0, "an outage of %s", outage)
				case hasHotStandby(p.world):
					p.require(outage < 100*time.Millisecond, "an outage of %s", outage)
				}
				stopping.powerOn()
				p.requireRecovery()
			})
		})
	}
}

// In a rolling reboot, the owner shuts down while it still holds the vote from the reboot of the standby.
func TestHolderOfWitnessVoteShutsDown(t *testing.T) {
	forStorePairs(t, func(p *pair) {
		owner, standby := p.owner(), p.standby()
		standby.agent.shutDown(standby.powerOn)
		p.run(8 * time.Second)
		p.require(p.world.witnessVoteHolder() == owner, "the owner does not hold the witness vote")
		takeovers := p.world.Stats.Takeovers
		owner.agent.shutDown(func() {})
		p.run(2 * time.Minute)
		p.require(!owner.up && p.world.isGroupAvailable(0) && p.world.Stats.Takeovers == takeovers, "no switchover")
	})
}

func TestHolderOfWitnessVoteSurvivesRestartAndPauseAlone(t *testing.T) {
	forStorePairs(t, func(p *pair) {
		w, owner := p.world, p.owner()
		p.standby().powerOff()
		p.run(time.Minute)
		for _, restart := range []func(){owner.exitAgent, func() { w.upgrade(owner) }} {
			owner.supervisor.agentStartedAt -= time.Hour // Avoid the restart backoff.
			restart()
			p.run(30 * time.Second)
		}
		w.cutStoreFor(time.Minute, owner)
		p.run(30 * time.Second)
		p.require(p.meter.reset().total == 0, "the group was down")
		w.checkNoHarm(10*time.Second, func() { owner.freeze(10 * time.Second) })
	})
}

// A nightly snapshot must not leave the standby unable to take over.
func TestPausedOwnerDoesNotAcquireWitnessVote(t *testing.T) {
	forStorePairs(t, func(p *pair) {
		p.owner().freeze(10 * time.Second)
		p.run(13 * time.Second)
		p.require(p.world.witnessVoteHolder() == nil, "the witness vote is held")
	})
}

func TestPartitionMovesNothingWithWitnessStore(t *testing.T) {
	for _, dir := range []direction{bothWays, inbound, outbound} {
		t.Run(string(dir), func(t *testing.T) {
			forStorePairs(t, func(p *pair) {
				owner := p.owner()
				p.world.cutFor(owner, dir, 2*time.Minute)
				p.run(110 * time.Second)
				p.require(p.world.witnessVoteHolder() == owner, "the owner does not hold the witness vote")
				p.requireRecovery()
				p.require(p.owner() == owner && p.meter.reset().total == 0, "the group has moved or was down")
			})
		})
	}
}

func TestIsolatedOwnerIsReplacedWithWitnessStore(t *testing.T) {
	forStorePairs(t, func(p *pair) {
		owner := p.owner()
		owner.pauseNetwork(time.Minute)
		p.world.cutStoreFor(time.Minute, owner)
		p.run(50 * time.Second)
		p.require(p.owner() != owner && p.world.isGroupAvailable(0), "no failover")
		p.run(10 * time.Second)
		p.requireRecovery()
	})
}

func TestLostWitnessStoreIsAnIncidentWithoutDowntime(t *testing.T) {
	forStorePairs(t, func(p *pair) {
		w := p.world
		w.cutStoreFor(3*time.Minute, w.nodes...)
		p.run(2 * time.Minute)
		isAboutStore := func(in incident.Incident) bool { return in.Code == catalog.WitnessStoreUnavailable }
		p.require(slices.ContainsFunc(w.alerts, isAboutStore), "no notification")
		p.require(w.describeIncidentDifference() == "", "%s", w.describeIncidentDifference())
		p.run(time.Minute)
		p.requireRecovery()
		p.require(p.meter.reset().total == 0, "the group was down")
	})
}

func TestMemberWaitsForDeadHolderOfWitnessVote(t *testing.T) {
	forStorePairs(t, func(p *pair) {
		holder, other := p.owner(), p.standby()
		other.powerOff()
		p.run(time.Minute)
		other.powerOn()
		p.run(5 * time.Second)
		p.require(p.world.witnessVoteHolder() == holder, "the owner does not hold the witness vote")
		holder.powerOff()
		p.run(3 * time.Minute)
		p.require(p.owner() == holder && p.world.leader() == nil, "the other member has continued alone")

		// The holder needs no other member to continue.
		other.powerOff()
		holder.powerOn()
		p.run(time.Minute)
		p.require(p.world.isGroupAvailable(0), "the holder has not continued alone")
		other.powerOn()
		p.requireRecovery()
	})
}

func TestLostWitnessStoreCanBeReplacedWhileItsVoteIsHeld(t *testing.T) {
	forStorePairs(t, func(p *pair) {
		w, owner := p.world, p.owner()
		owner.pauseNetwork(20 * time.Second)
		p.run(19 * time.Second)
		w.cutStoreFor(time.Minute, w.nodes...)
		p.run(59 * time.Second)
		p.require(w.witnessVoteHolder() == owner && w.setUpWitnessStore(), "the store cannot be replaced")
		p.run(time.Second)
		p.requireRecovery()
		p.require(p.meter.reset().total == 0, "the group was down")
		owner.powerOff()
		p.run(time.Minute)
		p.require(w.isGroupAvailable(0), "no failover with the new store")
	})
}

func TestGracefulShutdownWhileWitnessStoreIsUnavailable(t *testing.T) {
	outages := map[string]func(p *pair, stopping, staying *machine){
		"long before": func(p *pair, _, _ *machine) {
			p.world.store.unreachable = [2]bool{true, true}
			p.run(time.Minute)
		},
		"not noticed yet":          func(p *pair, _, _ *machine) { p.world.store.unreachable = [2]bool{true, true} },
		"for the remaining member": func(p *pair, _, staying *machine) { p.world.store.unreachable[staying.index] = true },
		"for the stopping holder": func(p *pair, stopping, _ *machine) {
			p.world.store.records["1"].value.Holder = stopping.name // An earlier acquisition has arrived late.
			p.world.store.records["1"].version++
			p.run(5 * time.Second)
			p.world.store.unreachable[stopping.index] = true
		},
	}
	for role, choose := range map[string]func(*pair) *machine{"owner": (*pair).owner, "standby": (*pair).standby} {
		for name, loseStore := range outages {
			t.Run(role+", "+name, func(t *testing.T) {
				forStorePairs(t, func(p *pair) {
					w, stopping := p.world, choose(p)
					staying := w.nodes[1-stopping.index]
					loseStore(p, stopping, staying)
					stopping.agent.shutDown(func() {})
					p.run(2 * time.Minute)
					p.require(!stopping.up && w.isGroupAvailable(0), "the group is down")
					outage := p.meter.reset().total
					p.require(role == "owner" || outage == 0, "an outage of %s", outage)

					// One voter is better than two, so the votes return only together with the store.
					stopping.powerOn()
					p.run(2 * time.Minute)
					p.require(w.latestState().OnlyVoter() == staying.name, "the voters are %v", w.latestState().Voters.Names)
					w.store.unreachable = [2]bool{}
					p.requireRecovery()
					p.require(p.meter.reset().total == 0, "the group was down while the votes returned")

					staying.powerOff()
					p.run(2 * time.Minute)
					p.require(w.isGroupAvailable(0), "no failover after the votes have returned")
				})
			})
		}
	}
}

// unplug disconnects the link that carries both the clients and the heartbeats. The store has its own network.
func unplug(m *machine, d time.Duration) {
	m.pauseLink(d)
	m.pauseNetwork(d)
}

func TestOwnerWithoutClientLinkLeavesWitnessVoteToStandby(t *testing.T) {
	forStorePairs(t, func(p *pair) {
		owner := p.owner()
		p.world.checkNoHarm(10*time.Second, func() { unplug(owner, 10*time.Second) })
		p.requireRecovery()

		unplug(owner, time.Minute)
		p.run(50 * time.Second)
		p.require(p.owner() != owner && p.world.isGroupAvailable(0), "no failover")
		p.run(10 * time.Second)
		p.requireRecovery()
	})
}

// When a switch reboots, both members lose their links, and the standby's port may return first.
func TestOwnerGetsWitnessVoteIfBothClientLinksAreDown(t *testing.T) {
	for _, d := range []time.Duration{15 * time.Second, 90 * time.Second} {
		forStorePairs(t, func(p *pair) {
			owner := p.owner()
			p.standby().pauseLink(d)
			owner.pauseLink(d + 2*time.Second)
			owner.pauseNetwork(d + 10*time.Second)
			p.run(d + 8*time.Second)
			p.require(p.world.witnessVoteHolder() == owner, "after %s, the owner does not hold the witness vote", d)
		})
	}
}
