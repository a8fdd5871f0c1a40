//go:build release

package drill

import (
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/lab"
)

// TestSecondRun: somebody types `had run` on the owner while the agent runs, with and without a supervisor. Nothing
// of the live service is touched.
func TestSecondRun(t *testing.T) {
	beside(t)
	c, ctx := formed(t, Options{Cold: true})
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	service := func() (pid int) {
		if err := c.signalService(owner, func(_ *lab.Node, p int) error { pid = p; return nil }); err != nil {
			t.Fatal(err)
		}
		return pid
	}
	before, since := service(), c.Client.Mark()
	n := c.Lab.Node(owner)
	for _, args := range [][]string{{"run"}, {"run", "--alone"}} {
		out, err := n.Command(ctx, filepath.Join(c.Bin, "had"),
			append(args, "--config", n.Path("etc", "had", "had.toml"))...).CombinedOutput()
		if err == nil || !strings.Contains(string(out), "had is running on this node already (process ") {
			t.Errorf("had %s: %v: %s", strings.Join(args, " "), err, out)
		}
	}
	if err := c.lastsBeyondLease(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.steady(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	out, err := c.outcome(ctx, Outcome{Fault: "second had run", From: owner}, since)
	if err != nil {
		t.Fatal(err)
	}
	if after := service(); after != before || out.Failed > 0 || out.Breach() != "" {
		t.Errorf("process %d, then %d; %d requests failed; %s", before, after, out.Failed, out.Breach())
	}
}
