package cluster_test

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

func restore(s cluster.State, r cluster.Restoration) cluster.Proposal {
	manual := cluster.GroupPolicy{Name: "manual"} // A group of priority 0 is offline when it is added.
	policy := cluster.Policy{Groups: []cluster.GroupPolicy{clustertest.Group("batch", clustertest.Resource("job")), manual,
		clustertest.Group("web", clustertest.Resource("ip"))}}
	return cluster.Proposal{Command: cluster.ApplyConfig{BaseVersion: s.ConfigVersion, Policy: &policy, Restore: &r}}
}

// One command leads from any offline items to exactly those of the backup.
func TestRestoreSetsOfflineItems(t *testing.T) {
	items := []cluster.OfflineItem{{Group: "batch"}, {Group: "web"}, {Group: "web", Resource: "ip"},
		{Group: "web", Resource: "ip", Node: "n1"}, {Group: "web", Resource: "ip", Node: "not-joined"}}
	subset := func(bits int) (chosen []cluster.OfflineItem) {
		for i, item := range items {
			if bits&(1<<i) != 0 {
				chosen = append(chosen, item)
			}
		}
		return chosen
	}
	for first := range 1 << len(items) {
		for second := range 1 << len(items) {
			s := clustertest.State(t)
			for _, want := range [][]cluster.OfflineItem{subset(first), subset(second)} {
				s = clustertest.Apply(t, s, restore(s, cluster.Restoration{Offline: want}))
				if diff := cmp.Diff(want, s.OfflineItems()); diff != "" {
					t.Fatalf("%v, then %v:\n%s", subset(first), subset(second), diff)
				}
			}
		}
	}
}

// A package manager starts the service on a fresh machine. The cluster leaves it running only for a new group.
func TestRestoredOfflineGroupDoesNotAdoptRunningService(t *testing.T) {
	s := clustertest.State(t)
	s = clustertest.Apply(t, s, restore(s, cluster.Restoration{Offline: []cluster.OfflineItem{{Group: "batch"}}}))
	if s.Groups["batch"].IsNew() {
		t.Error("the offline group counts as new")
	}
}

func TestRestoreWithUnknownOfflineGroupIsRefused(t *testing.T) {
	s := clustertest.State(t)
	next, res := s.Apply(restore(s, cluster.Restoration{Offline: []cluster.OfflineItem{{Group: "renamed"}}}))
	if got := clustertest.FormatResult(res); got != "refused: no-such-group" || next.ConfigVersion != s.ConfigVersion {
		t.Errorf("%s, configuration version %d", got, next.ConfigVersion)
	}
}

func TestRestoreAddsOnlyMissingUsers(t *testing.T) {
	s := clustertest.State(t)
	s.Users = cluster.Users{"anna": {ID: "k1", Role: "viewer", Password: "new"}, "cleo": {ID: "k2", Role: "admin"}}
	saved := cluster.Users{"anna": {ID: "r1", Role: "admin", Password: "old"}, "ben": {ID: "r2", Role: "operator", Password: "old"}}
	want := cluster.Users{"anna": s.Users["anna"], "ben": saved["ben"], "cleo": s.Users["cleo"]}
	next := clustertest.Apply(t, s, restore(s, cluster.Restoration{Users: saved}))
	if diff := cmp.Diff(want, next.Users); diff != "" || len(s.Users) != 2 {
		t.Errorf("%s\nprevious state: %v", diff, s.Users)
	}
}
