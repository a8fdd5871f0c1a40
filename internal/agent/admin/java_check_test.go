package admin

import (
	"fmt"
	"testing"

	"hacluster/internal/app/deploy"
	"hacluster/internal/app/drift"
	"hacluster/internal/manage/api"
)

func TestNoMemberGetsAnApplicationThatOnlyAnotherMemberCanLoad(t *testing.T) {
	for _, c := range []struct {
		owner, standby, needed int
		isRefused              bool
	}{{25, 17, 25, true}, {25, 17, 17, false}, {17, 25, 17, false}, {17, 17, 25, false}, {25, 0, 25, false}} {
		result := func(java int) deploy.Result {
			return deploy.Result{Java: java, Changes: []deploy.Change{{Path: "/shop.war"}}, Details: []deploy.Detail{{NeedsJava: c.needed}}}
		}

		deployment := deploymentCheck{members: []string{"a", "b"}, results: []deploy.Result{result(c.owner), result(c.standby)}}
		if err := deployment.checkJava(); (err != nil) != c.isRefused {
			t.Errorf("deployment %+v: %v", c, err)
		}

		p := planSyncOf(api.SyncRequest{}, drift.Difference{File: "/shop.war", State: drift.Behind})
		p.versions = []drift.Difference{{Kind: drift.Version, File: "Java of web", Owner: "a", OwnerValue: fmt.Sprint(c.owner, ".0.1"),
			Node: "b", NodeValue: fmt.Sprint(c.standby, ".0.2")}}
		p.receivers[0].check.Result = result(0)
		if err := p.checkJava(); (err != nil) != c.isRefused {
			t.Errorf("sync %+v: %v", c, err)
		}
	}
}
