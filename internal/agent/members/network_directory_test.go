package members

import (
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"testing"

	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/identity"
)

// After a power cut a file may be empty. This one only helps a start, so it must not prevent one.
func TestADamagedListOfNodesPreventsNoStart(t *testing.T) {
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

// A node that carries a connection passes on whatever it is sent. The shutdown port of Tomcat listens on loopback.
func TestAWitnessIsCarriedToMembersOnly(t *testing.T) {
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

// The next start may find no name server. A name that no node has any more is forgotten.
func TestTheIPsOfHostNamesAreKept(t *testing.T) {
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
	if d.saved = got; !d.IsClusterAddress(netip.MustParseAddr("10.0.0.2")) || d.IsClusterAddress(netip.MustParseAddr("10.0.0.3")) {
		t.Error("a node with a host name must not be kept waiting as a stranger is")
	}
}
