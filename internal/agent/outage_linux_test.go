//go:build integration

package agent

import (
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

// All nodes go down together. The incident must show how long the group was unavailable: until its service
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
	lastOnline := time.Now()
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
	var outage incident.Incident
	c.waitFor("the end of the outage is recorded", func() error {
		outage, _ = c.state().Incidents.Latest(incident.Key{Code: catalog.GroupDown, Subject: incident.Subject{Group: "web"}})
		if outage.End.IsZero() {
			return fmt.Errorf("got %+v", outage)
		}
		return nil
	})

	// The time that the agents take to stop, and to notice the recovery, may count as downtime.
	const tolerance = 3 * time.Second
	longest := time.Since(lastOnline)
	if recorded := outage.Downtime.Total(time.Now()); recorded < lasted-tolerance || recorded > longest+tolerance {
		t.Errorf("the outage lasted %v to %v, but %v are recorded: %+v", lasted, longest, recorded, outage)
	}
}
