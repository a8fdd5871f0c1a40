package sim

import (
	"fmt"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/lease"
	"hacluster/raft/votes"
)

func TestDynamicQuorumUnderRandomFaults(t *testing.T) {
	for _, pairing := range []Pairing{WithWitness, WithoutWitness} {
		runs := max(1, *seeds/5)
		total, seed, err := sweep(Options{Pairing: pairing}, *firstOne, runs, "")
		if err != nil {
			_, trace, _ := Run(Options{Pairing: pairing, Seed: seed, Trace: *traceLen})
			t.Errorf("%s, seed %d: %v\n%s", pairing, seed, err, trace)
		} else if total.OnlyVoters < runs/8 {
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
					Trace: *traceLen})
				w.quiet = true
				w.run(2 * time.Minute)
				w.settleVotes()
				owner := w.byName[votes.MainOwner(*w.latest())]
				role := map[string]*machine{"owner": owner, "standby": w.nodes[1-owner.i], "witness": w.nodes[len(w.nodes)-1]}
				if c.survivor == "owner" {
					w.each = func() {
						if !owner.serves(0) || !owner.serves(1) {
							w.broken("L4: the service was interrupted")
						}
					}
				}
				if c.crashes != "" {
					role[c.crashes].powerOff()
				}
				for _, name := range c.stops {
					w.run(w.now + w.upTo(2*time.Second))
					role[name].proc.shutDown(func() {})
				}
				w.run(w.now + 3*time.Minute)
				if m := role[c.survivor]; w.latest().OnlyVoter() != m.name || !m.serves(0) || !m.serves(1) {
					w.broken("%s is not serving as the only voter; the voters are %v", m.name, w.latest().Voters.Names)
				}
				for _, m := range w.nodes {
					m.powerOn()
				}
				w.each = nil // A failback may follow.
				w.settleVotes()
				if w.fail != nil {
					t.Fatalf("seed %d: %v\n%s", seed, w.fail, w.Trace())
				}
			}
		})
	}
}
