package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/identity"
)

// If the uninstalled node stays a voter, a cluster of three loses quorum at the next failure, and a cluster
// of two immediately.
func TestMembershipReminder(t *testing.T) {
	dir := t.TempDir()
	file := filepath.Join(dir, "had.toml")
	if got := membershipReminder(file); got != "" {
		t.Errorf("a machine of no cluster: %q", got)
	}
	text := "name = \"n2\"\ndata_dir = \"data\"\naddresses = [\"10.0.0.12\"]\n"
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := identity.Save(filepath.Join(dir, "data"), identity.Identity{Cluster: "idm", ClusterID: "1", Name: "n2",
		NodeID: "2", Role: cluster.RoleMember}); err != nil {
		t.Fatal(err)
	}
	if got := membershipReminder(file); !strings.Contains(got, "hactl node remove n2") || !strings.Contains(got, "cluster idm") {
		t.Errorf("got %q", got)
	}
}
