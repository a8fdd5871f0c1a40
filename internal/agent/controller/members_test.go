package controller

import (
	"slices"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/gossip"
)

// Any holder of the gossip key, such as a stolen witness, can announce false addresses for other nodes.
// Console pages and commands for a node are sent to the address in the state.
func TestGossipedAddressesAreNotTrusted(t *testing.T) {
	d := newFixture(t, `name = "idm"`)
	d.peers.gossip = []gossip.Member{{Name: "b", Alive: true, Addresses: []string{"evil.example.org:7400"}}}
	d.commit(cluster.Proposal{Command: cluster.UpsertNode{
		Node: "b",
		Info: &cluster.NodeState{ID: "b",
			Role: cluster.RoleMember, Addresses: []string{"10.0.0.2:7400"}, Gossip: []string{"10.0.0.2:7411"}},
	}})
	own := []string{"10.0.0.12:7400"}
	d.peers.addresses = own
	d.Members.maintain(t.Context())
	d.background.Wait()
	if got := d.replica.State().Nodes["b"].Addresses; !slices.Equal(got, own) {
		t.Errorf("b is at %v", got)
	}
	if got := d.replica.State().Nodes["b"].Gossip; !slices.Equal(got, []string{"10.0.0.12:7411"}) {
		t.Errorf("b gossips at %v: after a move of all nodes none would find another", got)
	}
}
