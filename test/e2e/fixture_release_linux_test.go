//go:build release

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

func findEvent(events []cluster.Event, kind string, rule cluster.Rule) *cluster.Event {
	for i, e := range events {
		if e.Kind == kind && e.Reason.Rule == rule {
			return &events[i]
		}
	}
	return nil
}

func (f *fixture) lastEventSeq() uint64 {
	events := f.events("witness")
	return events[len(events)-1].Seq
}

// eventsSince returns the events whose sequence number is greater than seq.
func (f *fixture) eventsSince(seq uint64) []cluster.Event {
	return slices.DeleteFunc(f.events("witness"), func(e cluster.Event) bool { return e.Seq <= seq })
}

// readyOwner waits until the cluster is ready and returns the owner of the main group.
func (c *Cluster) readyOwner(ctx context.Context, t *testing.T) string {
	t.Helper()
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	return owner
}

// findProcesses returns the processes of a node whose command line contains text. Spaces and NUL bytes are
// equivalent.
func (c *Cluster) findProcesses(node, text string) (pids []int) {
	for _, pid := range c.Lab.Node(node).PIDs() {
		line, _ := os.ReadFile(fmt.Sprintf("/proc/%d/cmdline", pid))
		if strings.Contains(strings.ReplaceAll(string(line), " ", "\x00"), strings.ReplaceAll(text, " ", "\x00")) {
			pids = append(pids, pid)
		}
	}
	return pids
}

// killProcesses sends SIGKILL to the processes on a node whose command line contains word. At least one must
// exist.
func (f *fixture) killProcesses(node, word string) {
	f.t.Helper()
	pids := f.findProcesses(node, word)
	if len(pids) == 0 {
		f.t.Fatalf("%q does not run on %s", word, node)
	}
	for _, pid := range pids {
		f.must(f.Lab.Node(node).Kill9(pid))
	}
}

// recoveryTimeout is how long a test continues to wait for recovery after the outage has exceeded its limit.
const recoveryTimeout = 10 * time.Second

// expectOutageWithin calls do, waits until client requests succeed steadily, and checks that the outage did
// not exceed limit.
func (f *fixture) expectOutageWithin(what string, limit time.Duration, do func()) {
	f.t.Helper()
	since := f.Client.Mark()
	do()
	done := time.Now()
	for from := done; ; time.Sleep(20 * time.Millisecond) {
		now := time.Now()
		report, err := f.Client.Report(from)
		f.must(err)
		switch {
		case report.Failed > 0 || report.Gap > steadyPeriod/2:
			from = now
		case report.OK > 0 && now.Sub(from) > steadyPeriod:
			all, err := f.Client.Report(since)
			f.must(err)
			f.t.Logf("%s: outage %s, %d failed, %s", what, all.Gap.Round(time.Millisecond), all.Failed, f.describeGroup(f.ctx))
			if all.Gap > limit {
				f.t.Errorf("%s: outage %s, more than %s", what, all.Gap.Round(time.Millisecond), limit)
			}
			return
		}
		if now.Sub(done) > limit+recoveryTimeout {
			out, _ := f.Hactl(f.ctx, "witness", "status")
			f.t.Fatalf("%s: no service for %s: %s\n%s", what, now.Sub(since).Round(time.Second), f.describeGroup(f.ctx), out)
		}
	}
}

// writeEditedConfig writes the cluster.toml with the given pairs of old and new text replaced, and returns
// its path.
func (c *Cluster) writeEditedConfig(t *testing.T, replace ...string) (file string) {
	t.Helper()
	text, err := c.Config()
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(replace); i += 2 {
		if !strings.Contains(text, replace[i]) {
			t.Fatalf("the configuration has no %q", replace[i])
		}
	}
	file = filepath.Join(c.Lab.Dir(), "cluster.toml")
	if err := os.WriteFile(file, []byte(strings.NewReplacer(replace...).Replace(text)), 0o644); err != nil {
		t.Fatal(err)
	}
	return file
}

// setStartDelay makes future starts of the service slow, like those of Tomcat. Config resets the delay.
func (c *Cluster) setStartDelay(t *testing.T, delay string) {
	t.Helper()
	path := filepath.Join(c.Lab.Dir(), "service")
	text, err := os.ReadFile(path)
	if err == nil {
		err = os.WriteFile(path, []byte(strings.ReplaceAll(string(text), "'-listen'",
			"'-start-delay' '"+delay+"' '-listen'")), 0o755)
	}
	if err != nil {
		t.Fatal(err)
	}
}

// expectHactlSucceeds runs hactl, and logs and returns its output.
func (c *Cluster) expectHactlSucceeds(ctx context.Context, t *testing.T, args ...string) string {
	t.Helper()
	started := time.Now()
	out, err := c.Hactl(ctx, "witness", args...)
	t.Logf("hactl %s (%s): %s %v", strings.Join(args, " "), time.Since(started).Round(10*time.Millisecond),
		strings.TrimSpace(out), err)
	if err != nil {
		t.Error(err)
	}
	return out
}
