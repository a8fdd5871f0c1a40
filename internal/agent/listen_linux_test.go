//go:build integration

package agent

import (
	"fmt"
	"net"
	"testing"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// A standby that cannot open its port for load balancers looks healthy otherwise, until a failover.
func TestStatusWarnsOfListenError(t *testing.T) {
	t.Parallel()
	var taken net.Listener
	c := startClusterWith(t, func(m *testNode) {
		if m.name != "b" {
			return
		}
		var err error
		if taken, err = net.Listen("tcp", m.cfg.Addresses[0]+":0"); err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { taken.Close() })
		m.cfg.Metrics = []string{taken.Addr().String()}
	}, "a", "b")
	warns := func(want bool) func() error {
		return func() error {
			if _, found := findActiveIncident(c.state(), catalog.PortUnavailable); found != want {
				return fmt.Errorf("%+v", c.state().Incidents.Open)
			}
			return nil
		}
	}
	c.waitFor("the incident is opened", warns(true))
	taken.Close()
	c.waitFor("the incident has ended", warns(false))
}

// findActiveIncident returns an incident of the given kind whose condition is present.
func findActiveIncident(st cluster.State, code catalog.Code) (incident.Incident, bool) {
	for _, in := range st.Incidents.Active() {
		if in.Code == code {
			return in, true
		}
	}
	return incident.Incident{}, false
}
