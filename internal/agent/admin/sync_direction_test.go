package admin

import (
	"strings"
	"testing"

	"hacluster/internal/app/drift"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

func TestSyncRefusesOnlyAFileWithWhichTheServiceHasFailed(t *testing.T) {
	const wayBack = "`hactl sync --from b /shop.war`"
	failed := cluster.FileChange{Outcome: cluster.OutcomeFailed, HasPrevious: true}
	onOwner := cluster.GroupState{Owner: "a"}
	failedOver := cluster.GroupState{Owner: "b", Recovery: cluster.Recovery{}.WithFailure("a", cluster.Failure{Kind: cluster.FailedProbes})}
	for name, c := range map[string]struct {
		group   cluster.GroupState
		source  cluster.ServiceCondition
		change  cluster.FileChange
		from    string
		refusal string // a part of the hint, or "" if the sync proceeds
		warning string
	}{
		"it works":         {onOwner, cluster.ServiceWorks, cluster.FileChange{Outcome: cluster.OutcomeLoaded}, "", "", ""},
		"it is not loaded": {onOwner, cluster.ServiceWorks, cluster.FileChange{Outcome: cluster.OutcomeNotLoaded, AwaitsRestart: "tomcat"}, "", "", "restart web/tomcat"},
		"it is starting":   {onOwner, cluster.ServiceStarting, cluster.FileChange{Outcome: cluster.OutcomeLoaded}, "", "", "has not worked"},
		"another cause":    {onOwner, cluster.ServiceFailing, cluster.FileChange{Outcome: cluster.OutcomeWorked}, "", "", ""},
		"it fails":         {onOwner, cluster.ServiceFailing, failed, "", wayBack, ""},
		"with --from":      {onOwner, cluster.ServiceFailing, failed, "a", "", "has not worked"},
		"after a failover": {failedOver, cluster.ServiceIdle, failed, "a", "clear-failure web --node a", ""},
		"it was cleared":   {cluster.GroupState{Owner: "b"}, cluster.ServiceIdle, failed, "a", "", "has not worked"},
	} {
		member := cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminUp}
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": c.group}, Nodes: map[string]cluster.NodeState{"a": member, "b": member}}
		p := planSyncOf(api.SyncRequest{Group: "web", From: c.from}, drift.Difference{File: "/shop.war", State: drift.Behind,
			Evidence: drift.Evidence{OnOwner: c.change, Owner: cluster.MemberCondition{Service: c.source}, Node: cluster.MemberCondition{Service: cluster.ServiceIdle}}})

		err := p.checkDirection(&st)
		if (err != nil) != (c.refusal != "") || err != nil && !strings.Contains(api.AsError(err).Hint, c.refusal) {
			t.Errorf("%s: the result is %+v", name, err)
		}
		if warnings := strings.Join(p.warnings, "\n"); (warnings != "") != (c.warning != "") || !strings.Contains(warnings, c.warning) {
			t.Errorf("%s: the warnings are %q", name, warnings)
		}
	}
}
