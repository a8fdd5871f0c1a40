package shares

import (
	"os"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/core/cluster"
)

func TestOnlyExpectedMountIsOpened(t *testing.T) {
	table, err := machine{}.mounts(os.Getpid())
	if err != nil {
		t.Fatal(err)
	}
	for point, want := range map[string]bool{"/proc": true, "/proc/self/root": false} {
		fd, err := openMount(point, table.top("/proc").ID)
		unix.Close(fd)
		if (err == nil) != want {
			t.Errorf("%s: %v", point, err)
		}
	}
}

// An aborted request can lose data, so neither a service that waits nor a planned move may cause one.
func TestRequestsAreAbortedOnlyToLeaveAnOutage(t *testing.T) {
	for name, change := range map[string]func(*cluster.GroupState){
		"failover":           func(*cluster.GroupState) {},
		"waiting":            func(gs *cluster.GroupState) { gs.Phase = cluster.PhaseOwned },
		"standby":            func(gs *cluster.GroupState) { gs.Owner = "n2" },
		"planned move":       func(gs *cluster.GroupState) { gs.Recovery.Since = time.Time{} },
		"another dependency": func(gs *cluster.GroupState) { gs.Recovery.Unreachable = []string{"db:5432"} },
	} {
		gs := cluster.GroupState{Owner: "n1", Phase: cluster.PhaseReleasing,
			Recovery: cluster.Recovery{Since: time.Unix(1, 0), Unreachable: []string{"/srv/uploads"}}}
		change(&gs)
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": gs}}
		st.Policy.Groups = []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "app", RunOn: cluster.RunOnOwner}}}}
		if got := isAbandoning(st, "n1", "web", "/srv/uploads"); got != (name == "failover") {
			t.Errorf("%s: %t", name, got)
		}
	}
}
