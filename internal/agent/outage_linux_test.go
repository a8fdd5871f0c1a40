//go:build integration

package agent

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
)

// All nodes go down together. The event log must show how long the group was unavailable: until its service
// had started, regardless of when quorum returned or which node leads (E1).
func TestOutageOfAllNodesIsRecorded(t *testing.T) {
	t.Parallel()
	c := startCluster(t, "a", "b", "w")
	var up atomic.Bool
	up.Store(true)
	web := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		if !up.Load() {
			w.WriteHeader(http.StatusServiceUnavailable)
		}
	}))
	defer web.Close()
	c.mustWrite(api.ApplyRequest{Config: c.webConfig("") + fmt.Sprintf(
		"probe = [{ type = \"http\", url = %q, interval = \"200ms\", timeout = \"150ms\" }]\n", web.URL)})
	served := c.waitOnline("", 0)
	newest := c.state().Seq
	for _, name := range c.order {
		c.nodes[name].stop()
	}
	_ = syscall.Kill(served.pid, syscall.SIGKILL) // the supervisor has already killed it if the stops were slow
	up.Store(false)
	down := time.Now()
	time.Sleep(3 * time.Second) // the machines are off
	for _, name := range c.order {
		if name != served.node {
			c.nodes[name].start()
		}
	}
	c.leader()
	c.nodes[served.node].start()
	c.waitFor("the service starts", func() error {
		if s := c.starts(); s[len(s)-1] == served {
			return errors.New("not yet")
		}
		return nil
	})
	time.Sleep(2 * time.Second) // the service is starting
	up.Store(true)
	lasted := time.Since(down)
	var outages []cluster.Event
	c.waitFor("the outage is recorded", func() error {
		outages = nil
		for _, e := range c.state().Events {
			if e.Seq > newest && e.Reason.Cause == cluster.CauseOutage {
				outages = append(outages, e)
			}
		}
		if len(outages) == 0 {
			return errors.New("no event")
		}
		return nil
	})
	text := outages[0].Reason.Message.String()
	_, length, _ := strings.Cut(text, "(")
	length, _, _ = strings.Cut(length, ")")
	if d, err := time.ParseDuration(length); err != nil || len(outages) != 1 || outages[0].Group != "web" ||
		(d-lasted).Abs() > 3*time.Second || !strings.Contains(text, "svc needed ") {
		t.Errorf("the outage lasted %v, but the events are %+v", lasted, outages)
	}
}
