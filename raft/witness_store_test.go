package raft

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/lease"
)

func TestMemberLeadsAloneOnlyWithWitnessVote(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c, _ := newThreeVoters(t)
		store := lease.WitnessStoreVoter("s1")
		c.nodes["n3"].stop()
		c.remove("n3")
		c.must(c.leader().raft.AddVoter(t.Context(), store))
		survivor := c.nodes["n1"]
		survivor.propose("by both members")
		c.waitForEvent("by both members")
		commits := func() bool {
			time.Sleep(3 * c.timing.Election())
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			_, err := survivor.raft.Propose(ctx, eventProposal("alone"))
			return err == nil
		}

		c.nodes["n2"].stop()
		for _, step := range []struct {
			vote string
			want bool
		}{{"", false}, {lease.WitnessStoreVoter("s0"), false}, {store, true}, {"", false}, {store, true}} {
			survivor.raft.SetWitnessVote(step.vote)
			if got := commits(); got != step.want {
				t.Fatalf("with the vote of %q, the member commits alone: %v", step.vote, got)
			}
		}

		c.must(c.nodes["n2"].start(false))
		survivor.raft.SetWitnessVote("")
		survivor.propose("after the return")
		c.waitForEvent("after the return")
		c.waitForEvent("alone")
	})
}
