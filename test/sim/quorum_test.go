package sim

import (
	"fmt"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/raft/votes"
)

func TestDynamicQuorumUnderRandomFaults(t *testing.T) {
	for _, pairing := range []Pairing{WithWitness, WithoutWitness} {
		runs := max(1, *seeds/2)
		total, seed, err := findViolation(Options{Pairing: pairing}, *firstSeed, runs, "")
		if err != nil {
			_, trace, _ := Run(Options{Pairing: pairing, Seed: seed, TraceLines: *traceLen})
			t.Errorf("%s, seed %d: %v\n%s", pairing, seed, err, trace)
		} else if runs >= 100 && total.OnlyVoters < runs/8 { // A smaller sample says nothing about the rate.
			t.Errorf("%s: a member became the only voter just %d times in %d runs", pairing, total.OnlyVoters, runs)
		}
		t.Logf("%s: a member became the only voter %d times in %d runs", pairing, total.OnlyVoters, runs)
	}
}

// TestGracefulShutdownKeepsTheService covers every choice of a node that crashes and nodes that then shut down.
func TestGracefulShutdownKeepsTheService(t *testing.T) {
	for _, c := range []struct {
		pairing  Pairing
		crashes  string
		stops    []string
		survivor string
	}{
		{WithWitness, "witness", []string{"standby"}, "owner"},
		{WithWitness, "witness", []string{"owner"}, "standby"},
		{WithWitness, "standby", []string{"witness"}, "owner"},
		{WithWitness, "owner", []string{"witness"}, "standby"},
		{WithWitness, "", []string{"witness", "standby"}, "owner"},
		{WithWitness, "", []string{"owner", "witness"}, "standby"},
		{WithoutWitness, "standby", nil, "owner"},
		{WithoutWitness, "", []string{"standby"}, "owner"},
		{WithoutWitness, "", []string{"owner"}, "standby"},
	} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			for seed := range uint64(max(1, *seeds/100)) {
				w := newWorld(Options{Seed: seed, Pair: cluster.StandbyCold, Timing: lease.Standard, Pairing: c.pairing,
					TraceLines: *traceLen})
				w.faultsOff = true
				w.runUntil(2 * time.Minute)
				w.awaitNormalVoters()
				owner := w.byName[votes.MainOwner(*w.latestState())]
				role := map[string]*machine{"owner": owner, "standby": w.nodes[1-owner.index], "witness": w.nodes[len(w.nodes)-1]}
				if c.survivor == "owner" {
					w.afterEvent = func() {
						if !owner.isActive(0) || !owner.isActive(1) {
							w.violate("L4: the service was interrupted")
						}
					}
				}
				if c.crashes != "" {
					role[c.crashes].powerOff()
				}
				for _, name := range c.stops {
					w.runUntil(w.now + w.upTo(2*time.Second))
					role[name].agent.shutDown(func() {})
				}
				w.runUntil(w.now + 3*time.Minute)
				if m := role[c.survivor]; w.latestState().OnlyVoter() != m.name || !m.isActive(0) || !m.isActive(1) {
					w.violate("%s is not serving as the only voter; the voters are %v", m.name, w.latestState().Voters.Names)
				}
				for _, m := range w.nodes {
					m.powerOn()
				}
				w.afterEvent = nil // A failback may follow.
				w.awaitNormalVoters()
				if w.violation != nil {
					t.Fatalf("seed %d: %v\n%s", seed, w.violation, w.Trace())
				}
			}
		})
	}
}

// The random runs of a pair without a witness end with the revert of a member. Both rules for that are needed.
func TestRevertNeedsBootGuardAndBackfill(t *testing.T) {
	for weak, guarantee := range map[Weakening]string{WeakElectionBeforeBootGuard: "S4", WeakNoBackfill: "L1"} {
		_, seed, err := findViolation(Options{Weak: weak, Pairing: WithoutWitness}, 0, 100, guarantee)
		if err == nil {
			t.Errorf("%s: no violation of %s in 100 seeds", weak, guarantee)
		}
		t.Logf("%s, seed %d: %v", weak, seed, err)
	}
}
