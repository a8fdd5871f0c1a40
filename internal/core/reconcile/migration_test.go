package reconcile

import (
	"testing"

	"hacluster/internal/core/cluster"
)

func TestHotStandbyAfterMigration(t *testing.T) {
	older := cluster.ArchiveReport{IsChecked: true, Loaded: []cluster.Archive{{SHA256: "v1"}}}
	current := cluster.ArchiveReport{IsChecked: true, Loaded: []cluster.Archive{{SHA256: "v2"}}}
	stopped := Resource{State: cluster.StateOffline}
	for name, c := range map[string]struct {
		archives cluster.ArchiveReport
		service  Resource
		isOwner  bool
		want     string
	}{
		"the start waits for the check":    {service: stopped},
		"a restarted agent stops nothing":  {service: online},
		"the current version starts":       {archives: current, service: stopped, want: "start log"},
		"the older version does not start": {archives: older, service: stopped},
		"the older version is stopped":     {archives: older, service: online, want: "stop log"},
		"the owner keeps running":          {archives: older, service: online, isOwner: true},
	} {
		f := newFixture(t)
		f.state.Deployments = []cluster.Deployment{{Group: "web", Resource: "log", Result: cluster.DeploymentSucceeded,
			Migration: &cluster.Migration{Older: older.Loaded}}}
		f.local.Archives = map[string]cluster.ArchiveReport{"web": c.archives}
		f.set("log", c.service)
		if c.isOwner {
			f.setOwnerOnly(online)
		} else {
			f.moveAway()
		}

		if got := formatActions(PlanGroups(f.policy, f.state, f.local, f.now)); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}
