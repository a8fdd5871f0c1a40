//go:build integration

package agent

import (
	"fmt"
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

func TestRestartNeedsOnlyOneRequest(t *testing.T) {
	c := startCluster(t, "a", "b", "w")
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("")})
	first := c.waitOnline("", 0)

	restart := api.RestartResourceRequest{Group: "web", Resource: "svc"}
	for _, req := range []api.Request{restart, api.MoveRequest{Group: "web"}, api.DrainRequest{Node: first.node}} {
		if plan := c.mustWrite(api.AsDryRun(req)); !plan.Outage || len(plan.Effects) != 1 {
			t.Errorf("%T does not state its downtime: %+v", req, plan)
		}
	}

	c.mustWrite(restart)
	c.waitFor("the second start", func() error {
		if starts := c.starts(); len(starts) != 2 {
			return fmt.Errorf("starts: %+v", starts)
		}
		return nil
	})
	c.waitOnline(first.node, 0)
	if st, err := c.leader().client.Status(t.Context()); err != nil || webStatus(st).Restart.Step != cluster.RestartStopped {
		t.Errorf("the status shows %+v, %v", webStatus(st).Restart, err)
	}
}
