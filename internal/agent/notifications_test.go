package agent

import (
	"testing"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// After a failover, the first start may fail and the next one succeed a second later.
func TestFailedGroupIsNotSettled(t *testing.T) {
	for state, want := range map[string]bool{"online": true, "pending": false, "failed": false} {
		g := api.GroupStatus{State: state}
		g.Phase = cluster.PhaseOwned
		if isGroupSettled(g) != want {
			t.Errorf("%s: settled is %v", state, !want)
		}
	}
}

func TestGroupIsAvailableUntilReleaseBegins(t *testing.T) {
	for address, want := range map[cluster.ResourceState]bool{cluster.StateOnline: true, cluster.StateOffline: false,
		cluster.StateUnknown: false} {
		g := api.GroupStatus{State: api.GroupPending, Phase: cluster.PhaseReleasing, Owner: "a",
			Resources: []api.ResourceStatus{{Node: "a", Type: "address", State: address},
				{Node: "a", Type: "systemd", State: cluster.StateOnline}}}
		if isGroupAvailable(g, time.Time{}) != want {
			t.Errorf("the address is %s: served is %v", address, !want)
		}
	}
}

func TestNotificationsShareRestartGrace(t *testing.T) {
	var d restartGrace
	for _, c := range []struct {
		second int64
		waits  bool
	}{{0, true}, {2, true}, {3, false}, {4, false}, {60, true}, {63, false}} {
		if d.shouldWait(time.Unix(1000+c.second, 0)) != c.waits {
			t.Errorf("at second %d: %v", c.second, !c.waits)
		}
	}
}
