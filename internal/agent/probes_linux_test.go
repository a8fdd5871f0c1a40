//go:build integration

package agent

import (
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"hacluster/internal/manage/api"
)

// A new probe has a wrong port. The apply command warns, and the working service is never killed for that
// probe, even after a restart of the agent or the service.
func TestMisconfiguredProbeKillsNothing(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	web := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	defer web.Close()
	closed, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	wrong := "http://" + closed.Addr().String() + "/"
	closed.Close()
	config := func(url string) string {
		return c.webConfig("") + fmt.Sprintf("pending_timeout = \"2s\"\n"+
			"probe = [{ type = \"http\", url = %q, interval = \"200ms\", timeout = \"150ms\" }]\n", url)
	}
	says := func(what, health, text string) {
		t.Helper()
		c.waitFor(what, func() error {
			st, err := c.running()[0].client.Status(t.Context())
			if err != nil {
				return err
			}
			for _, r := range webStatus(st).Resources {
				if string(st.Health) == health && strings.Contains(r.DescribeHealth()+": "+r.Detail, text) {
					return nil
				}
			}
			return fmt.Errorf("%s, %+v", st.Health, webStatus(st).Resources)
		})
	}
	if r := c.mustWrite(api.ApplyRequest{Config: config(web.URL)}); len(r.Warnings) > 0 {
		t.Errorf("nothing runs yet, and there are warnings: %q", r.Warnings)
	}
	served := c.waitOnline("", 0)
	says("the cluster is healthy", "healthy", "")
	r := c.mustWrite(api.ApplyRequest{Config: config(wrong)})
	if len(r.Warnings) != 1 || !strings.Contains(r.Warnings[0], "fails against the running service on "+served.node) ||
		!strings.Contains(r.Warnings[0], "refused. Check the probe's port") {
		t.Errorf("warnings: %q", r.Warnings)
	}
	const never = `impaired (unproven): probe "http" has never passed since it was configured; check the probe's port and path`
	says("status says what is wrong", "degraded", never)

	c.nodes[served.node].stop()
	c.nodes[served.node].start()
	c.waitForNodeState(served.node, "up", "")
	says("the status is the same after a restart of the agent", "degraded", never)
	c.kill(served.pid)
	c.waitFor("it was started again", func() error {
		if s := c.starts(); s[len(s)-1] == served {
			return errors.New("not yet")
		}
		return nil
	})
	says("the status is the same after a restart of the service", "degraded", never)
	if s := c.starts(); len(s) != 2 {
		t.Errorf("%d starts, want 2: the service is killed for a probe", len(s))
	}
	if r := c.mustWrite(api.ApplyRequest{Config: config(web.URL)}); len(r.Warnings) > 0 {
		t.Errorf("the correction has warnings: %q", r.Warnings)
	}
	says("the correction heals it", "healthy", "")
}
