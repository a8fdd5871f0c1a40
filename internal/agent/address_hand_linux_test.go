package agent

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"
)

// An administrator adds the VIP on the standby with `ip addr add`. The filter silences it, the status warns,
// and after a failover the agent replaces it with its own. On the owner, or without the filter, the agent
// removes it immediately.
func TestManuallyAddedVIPOnStandby(t *testing.T) {
	t.Parallel()
	g := startVIPCluster(t, `timing = "fast"`)
	set := func(node string) {
		t.Helper()
		sh(t, "ip", "-n", netnsName(t, node), "addr", "add", testVIP.String(), "dev", "eth0")
	}
	shown := func(node string) string {
		t.Helper()
		return sh(t, "ip", "-n", netnsName(t, node), "-o", "addr", "show", "to", testVIP.Addr().String())
	}
	ours := func(node string) func() error {
		return func() error {
			if out := shown(node); strings.Count(out, "\n") != 1 || !strings.Contains(out, "deprecated") {
				return errors.New("the address on " + node + ": " + out)
			}
			return nil
		}
	}
	p := g.ping(time.Millisecond)
	defer p.close()
	set("b")
	want := "b: the floating address 198.18.0.100 of group web is set by hand on eth0"
	g.waitFor("the status warns", func() error {
		st, err := g.nodes["w"].client.Status(t.Context())
		if err != nil || !slices.ContainsFunc(st.Warnings, func(w string) bool { return strings.HasPrefix(w, want) }) {
			return fmt.Errorf("%q, %v", st.Warnings, err)
		}
		return nil
	})
	_, n := p.repliesFrom("a")
	g.waitForReplies(p, "a", n+100)
	if _, n := p.repliesFrom("b"); n != 0 {
		t.Errorf("the standby answered %d times (S1)", n)
	}
	set("a")
	g.waitFor("what was set beside the address is gone", ours("a"))
	g.nodes["a"].stop()
	g.waitForReplies(p, "b", 20)
	g.waitFor("it is one of ours", ours("b"))
	g.nodes["a"].start()
	g.apply("timing = \"fast\"\nkernel_lease = \"address\"")
	g.waitFor("there is no gate", func() error {
		if out := g.nft("a", "list", "tables"); strings.Contains(out, "had") {
			return errors.New(out)
		}
		return nil
	})
	set("a")
	g.waitFor("nothing silences it: it is gone", func() error {
		if out := shown("a"); out != "" {
			return errors.New(out)
		}
		return nil
	})
}
