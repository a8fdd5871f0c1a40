package agent

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/explain"
)

// A machine outside the cluster gets the VIP without announcing it. The owner's periodic check finds the
// machine, and the event log, the status and the validation name it.
func TestVIPConflictIsReported(t *testing.T) {
	if testing.Short() {
		t.Skip("the full run has it")
	}
	g := startVIPCluster(t, `timing = "lan"`)
	third, sw := netnsName(t, "third"), netnsName(t, "sw")
	sh(t, "ip", "netns", "add", third)
	t.Cleanup(func() { sh(t, "ip", "netns", "del", third) })
	sh(t, "ip", "-n", sw, "link", "add", "p9", "type", "veth", "peer", "name", "eth0", "netns", third)
	sh(t, "ip", "-n", sw, "link", "set", "p9", "master", "br0", "up")
	sh(t, "ip", "-n", third, "addr", "add", testVIP.String(), "dev", "eth0")
	sh(t, "ip", "-n", third, "link", "set", "eth0", "up")
	mac := strings.TrimSpace(sh(t, "ip", "netns", "exec", third, "cat", "/sys/class/net/eth0/address"))
	begun := time.Now()
	g.waitFor("it is told", func() error {
		st, err := g.nodes["b"].client.Status(t.Context())
		if err != nil {
			return err
		}
		said := fmt.Sprint(explain.Of(st, nil).Checks)
		if !strings.Contains(fmt.Sprint(st.Warnings), mac) || !strings.Contains(said, mac) {
			return fmt.Errorf("%q, %s", st.Warnings, said)
		}
		for _, e := range g.state().Events {
			if e.Reason.Rule == cluster.RuleConflict && e.Group == "web" && strings.Contains(e.Reason.Text, mac) {
				return nil
			}
		}
		return errors.New("no event")
	})
	t.Logf("told after %v", time.Since(begun))
	if gs := g.state().Groups["web"]; gs.Owner != "a" || gs.Epoch != 1 {
		t.Errorf("the group moved: %+v", gs)
	}
}
