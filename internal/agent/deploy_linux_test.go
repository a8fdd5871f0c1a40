//go:build integration

package agent

import (
	"context"
	"encoding/json"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/app/deploy"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/transport"
)

// The members of this cluster share one file system, so the tests in package e2e check the installed files of each member.
func TestDeploymentThroughAPI(t *testing.T) {
	t.Parallel()
	c, dir := startCluster(t, "a", "b", "w"), t.TempDir()
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("") + fmt.Sprintf("deploy_dirs = [%q]\n", dir)})
	c.waitOnline("", 0)

	const content = "password=1"
	sum, size, _ := deploy.Checksum(strings.NewReader(content))
	req := api.DeployRequest{Files: []cluster.DeployedFile{{Name: "db.properties", To: dir, Size: size, SHA256: sum}}}
	c.waitFor("the dry run passes", func() error {
		plan, err := c.write(api.AsDryRun(req))
		if err == nil {
			req.Upload = plan.Deployment.Upload
		}
		return err
	})
	_, err := c.write(req)
	wantRefusal(t, err, api.CodeRefused, "no such file", "again")

	chunk := api.Chunk{Group: "web", Upload: req.Upload, Data: []byte(content)}
	wantRefusal(t, c.nodes["w"].client.Upload(t.Context(), chunk), api.CodeRefused, "witness", "member")
	fromWitness := api.NewClient("a", func(ctx context.Context) (net.Conn, error) {
		return c.nodes["w"].agent.network.Dialer.Dial(ctx, "a", transport.ALPNAPI)
	})
	defer fromWitness.Close()
	wantRefusal(t, fromWitness.Upload(t.Context(), chunk), api.CodeRefused, "witness", "member")
	c.nodes["b"].must(c.nodes["b"].client.Upload(t.Context(), chunk))
	for name, m := range c.nodes {
		info, err := os.Stat(filepath.Join(m.cfg.DataDir, "deployments"))
		if (err != nil) != (name == "w") || err == nil && info.Mode().Perm() != 0o700 {
			t.Errorf("the store of %s: %v, %v", name, info, err)
		}
	}

	// The requests of an operator can neither start nor advance a deployment.
	run := cluster.RollingRun{Deployment: &cluster.Deployment{Group: "web", Resource: "svc"}, Turns: []cluster.RollingTurn{{Node: "a"}}}
	_, err = c.write(api.StartRollingRequest{Rolling: &run})
	wantRefusal(t, err, api.CodeInvalid, "cannot contain a deployment", "hactl deploy")
	started := c.mustWrite(req)
	_, err = c.write(api.RollingTurnRequest{Rolling: &cluster.RollingRun{Turns: run.Turns}})
	wantRefusal(t, err, api.CodeRefused, "only the cluster", "rolling status")

	c.waitFor("the deployment ends", func() error {
		if shown, _ := json.Marshal([]any{c.nodes["a"].agent.LocalStatus(), c.nodes["a"].agent.backend.View(), c.state().Events}); strings.Contains(string(shown), sum) {
			t.Fatalf("viewers see the checksum: %s", shown)
		}
		if run := c.state().Rolling; run != nil {
			return fmt.Errorf("%+v", run.Turns)
		}
		return nil
	})
	again := c.mustWrite(req)
	if !again.Unchanged || again.Deployment.Number != started.Deployment.Number || again.Deployment.Result != cluster.DeploymentSucceeded {
		t.Errorf("the repeated request: %+v", again.Deployment)
	}
	if got, err := os.ReadFile(dir + "/db.properties"); string(got) != content {
		t.Errorf("installed %q, %v", got, err)
	}

	// A rollback is possible as long as one member has the stored files.
	for _, name := range []string{"b", "a"} {
		c.mustWrite(api.DeployRequest{Rollback: true, DryRun: true})
		c.nodes[name].must(os.RemoveAll(filepath.Join(c.nodes[name].cfg.DataDir, "deployments")))
	}
	_, err = c.write(api.DeployRequest{Rollback: true})
	wantRefusal(t, err, api.CodeRefused, "the files of the deployment are not stored", "hactl deploy FILE")
}
