package lifecycle

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/transport"
	"hacluster/raft"
)

// The saved peer list may be newer than the log, and no node can send the missing entries anymore.
func TestForceQuorumLowersPeerIndex(t *testing.T) {
	r := StoppedNode{Identity: identity.Identity{Cluster: "prod", Name: "n1"}}
	r.Config.DataDir = t.TempDir()
	dir, nodes := r.Config.DataDir, map[string]cluster.NodeState{"n1": {ID: "n1", Role: cluster.RoleMember}}
	admission := cluster.Proposal{Command: cluster.UpsertNode{Node: "n1", Info: new(nodes["n1"])}}
	err := errors.Join(raft.Bootstrap(dir, "n1"), raft.Recover(dir, filepath.Join(dir, "empty"), "n1", admission),
		identity.SavePeers(dir, identity.Peers{Index: 90, Nodes: nodes}))
	if err != nil {
		t.Fatal(err)
	}
	if r.Store, err = raft.ReadDiskState(dir); err != nil {
		t.Fatal(err)
	}
	if _, err := (&ForceQuorumPlan{node: r}).Commit(time.Now()); err != nil {
		t.Fatal(err)
	}
	found, err := raft.ReadDiskState(dir)
	kept, unread := identity.LoadPeers(dir)
	if err := errors.Join(err, unread); err != nil || kept.Index > found.State.Index || len(kept.Nodes) != 1 {
		t.Errorf("the state is of entry %d, and the node keeps %+v: %v", found.State.Index, kept, err)
	}
}

func TestRollCallNeedsTheSecret(t *testing.T) {
	token := pki.NewToken("")
	call := &rollCall{complete: make(chan struct{}), missing: map[string]cluster.Token{token.ID: {Node: "n2", Hash: token.Hash()}}}
	call.record(pki.Token{ID: token.ID, Secret: pki.NewID()})
	if len(call.missingNodes()) != 1 {
		t.Error("a wrong secret counts")
	}
}

func TestBlockedMachineGetsWaitHint(t *testing.T) {
	if hint := unreachableHint("n1:7400", transport.ErrLockedOut); !strings.Contains(hint,
		"after a minute") {
		t.Error(hint)
	}
}

// A hint must not make the user stop the agent of another cluster.
func TestServiceName(t *testing.T) {
	for instance, want := range map[string]string{"": "had", "shop": "had@shop"} {
		if got := ServiceName(config.InstanceFile(instance)); got != want {
			t.Errorf("instance %q: %s", instance, got)
		}
	}
}

// /etc/hosts often maps the host name to a loopback address, which other nodes cannot reach.
func TestLoopbackHostNameIsRejected(t *testing.T) {
	err := CheckOwnAddresses([]string{"localhost"})
	if err == nil || !strings.Contains(err.Error(), "other machines cannot reach") {
		t.Errorf("got %v", err)
	}
}
