//go:build integration

package agent

import (
	"fmt"
	"net"
	"strings"
	"testing"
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
			st, err := c.nodes["a"].client.Status(t.Context())
			if err != nil || st.Stale || strings.Contains(fmt.Sprint(st.Warnings), "the port of [metrics]") != want {
				return fmt.Errorf("%q, %v", st.Warnings, err)
			}
			return nil
		}
	}
	c.waitFor("the status warns", warns(true))
	taken.Close()
	c.waitFor("the warning has ended", warns(false))
}
