package outside

import (
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/core/cluster"
)

func TestChecksOfAColdGroupBeginWhenItHasStarted(t *testing.T) {
	for name, c := range map[string]struct {
		state   cluster.ResourceState
		after   time.Duration
		isFirst bool // the check is sent in the first pass
	}{
		"the owner is starting": {cluster.StateOnlinePending, markDownTime, false},
		"the owner is up":       {cluster.StateOnline, 0, true},
	} {
		synctest.Test(t, func(t *testing.T) {
			st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "b", Epoch: 2, Phase: cluster.PhaseOwned}}}
			st.Policy.Groups = []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{{Name: "app", RunOn: cluster.RunOnOwner}}}}
			report := cluster.Report{Groups: map[string]cluster.GroupReport{"web": {Resources: map[string]cluster.ResourceReport{"app": {State: c.state}}}}}
			l := loop{checks: []*trackedCheck{{check: check{id: checkID{group: "web"}}}},
				Monitor: &Monitor{Node: "a", HasLease: func() bool { return true }, ReportOf: func(string) cluster.Report { return report }}}

			if isSent := len(l.beginDueChecks(st)) > 0; isSent != c.isFirst {
				t.Errorf("%s: the check is sent at once: %t", name, isSent)
			}

			// The owner's report may be outdated, so it cannot prevent the checks for long.
			time.Sleep(c.after)
			if l.beginDueChecks(st); l.running != 1 {
				t.Errorf("%s: %d checks are running", name, l.running)
			}
		})
	}
}
