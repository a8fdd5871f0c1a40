//go:build release

package e2e

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/config"
	"hacluster/test/lab"
)

// A second `had run` on the owner, with or without a supervisor, must fail and leave the running service
// alone.
func TestSecondAgentRefusesToStart(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{Cold: true})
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
	before := service()
	since := c.Client.Mark()
	n := c.Lab.Node(owner)
	original := n.Path("etc", "had", "had.toml")
	cfg, err := config.LoadNode(original)
	if err != nil {
		t.Fatal(err)
	}
	copyWith := func(socket, dataDir string) string {
		changed, file := cfg, filepath.Join(t.TempDir(), "had.toml")
		changed.Port, changed.GossipPort, changed.Socket, changed.DataDir = 7410, 7411, socket, dataDir
		if err := os.WriteFile(file, changed.Encode(), 0o600); err != nil {
			t.Fatal(err)
		}
		return file
	}
	for _, args := range [][]string{
		{"run", "-c", original},
		{"run", "--alone", "-c", original},
		{"run", "-c", copyWith(cfg.Socket+"2", cfg.DataDir)},
		{"run", "-c", copyWith(cfg.Socket+"2", t.TempDir())},
		{"run", "-c", copyWith(n.Path("run", "copy", "had.sock"), cfg.DataDir)},
	} {
		limited, cancel := context.WithTimeout(ctx, 10*time.Second)
		cmd := n.Command(limited, filepath.Join(c.Bin, "had"), args...)
		cmd.WaitDelay = time.Second
		out, err := cmd.CombinedOutput()
		cancel()
		if err == nil || !strings.Contains(string(out), "had is already running on this node") {
			t.Errorf("had %s: %v: %s", strings.Join(args, " "), err, out)
		}
	}
	if err := c.sleepPastTakeover(ctx); err != nil {
		t.Fatal(err)
	}
	if err := c.waitSteady(ctx, time.Now()); err != nil {
		t.Fatal(err)
	}
	out, err := c.measureOutcome(ctx, Outcome{Fault: "second had run", From: owner}, since)
	if err != nil {
		t.Fatal(err)
	}
	if after := service(); after != before || out.Failed > 0 || out.Violation() != "" {
		t.Errorf("process %d, then %d; %d requests failed; %s", before, after, out.Failed, out.Violation())
	}
}
