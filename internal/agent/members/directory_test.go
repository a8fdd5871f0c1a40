package members

import (
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/identity"
)

// A power failure can leave the file empty. The file is only an aid, so it must not prevent a start.
func TestDamagedPeerListIsIgnored(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "peers.json"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	d := OpenDirectory(config.Node{DataDir: dir, Addresses: []string{"10.0.0.1"}}, identity.Identity{Name: "n1"},
		slog.New(slog.DiscardHandler))
	if len(d.IPs) != 1 || len(d.Resolve("n2")) != 0 {
		t.Errorf("%+v", d)
	}
}

// A relay forwards any data, and Tomcat's shutdown port listens on the loopback address.
func TestWitnessIsRelayedOnlyToMembers(t *testing.T) {
	d := &Directory{id: identity.Identity{Name: "a", Role: cluster.RoleMember},
		saved: identity.Peers{Index: 1, Nodes: map[string]cluster.NodeState{
			"b": {Role: cluster.RoleMember, Addresses: []string{"10.0.0.2:7400"}},
			"w": {Role: cluster.RoleWitness, Addresses: []string{"127.0.0.1:8005"}}}}}
	for route, want := range map[[2]string]int{{"w", "b"}: 1, {"w", "w"}: 0, {"w", "x"}: 0, {"b", "w"}: 1} {
		if got := d.RelayTargets(route[0], route[1]); len(got) != want {
			t.Errorf("%s to %s: %v", route[0], route[1], got)
		}
	}
}

// DNS may be unavailable at the next start. Names that no node uses any more are dropped.
func TestResolvedIPsAreSaved(t *testing.T) {
	dir, want := t.TempDir(), map[string]string{"a.example:7400": "10.0.0.1:7400", "b.example:7400": "10.0.0.2:7400"}
	before := maps.Clone(want)
	before["gone.example:7400"] = "10.0.0.3:7400"
	if err := identity.SavePeers(dir, identity.Peers{IPs: before}); err != nil {
		t.Fatal(err)
	}
	d := OpenDirectory(config.Node{DataDir: dir, Addresses: []string{"a.example"}, Port: 7400},
		identity.Identity{Name: "a"}, slog.New(slog.DiscardHandler))
	got := d.peers(cluster.State{Nodes: map[string]cluster.NodeState{"b": {Addresses: []string{"b.example:7400"}}}})
	if !maps.Equal(got.IPs, want) {
		t.Errorf("got %v", got.IPs)
	}
	d.saved = got
	if !d.IsClusterAddress(netip.MustParseAddr("10.0.0.2")) || d.IsClusterAddress(netip.MustParseAddr("10.0.0.3")) {
		t.Error("IsClusterAddress does not follow the saved IPs")
	}
}
