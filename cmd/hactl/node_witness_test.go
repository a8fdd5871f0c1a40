package main

import (
	"testing"

	"hacluster/internal/manage/api"
)

func TestResumeWaitsForWitnessVote(t *testing.T) {
	node := api.NodeStatus{Name: "n2", State: api.NodeUp, Voter: true}
	for pending, want := range map[string]bool{"the witness vote is being released": false, "": true} {
		st := api.Status{Quorum: api.Quorum{Voters: 3, Alive: 3, Needed: 2, Pending: pending, Witness: &api.WitnessStatus{Voter: true}}}
		if progress, ready := standbyReadiness(st, node); ready != want {
			t.Errorf("%s: ready is %v", progress, ready)
		}
	}
}
