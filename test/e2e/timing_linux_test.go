//go:build release

package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/core/lease"
)

func TestTimingChangeFailsNoRequest(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{})
	for _, step := range []struct {
		profile  lease.Profile
		override string
	}{
		{lease.Fast, ""},
		{lease.Fast, `timing_override = { raft_heartbeat = "200ms" }`},
		{lease.Standard, ""},
		{lease.LAN, ""},
	} {
		owner, err := c.Owner(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.waitSteady(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		c.opts.Timing = string(step.profile)
		text, err := c.Config()
		if err != nil {
			t.Fatal(err)
		}
		named := fmt.Sprintf("timing = %q\n", step.profile)
		with := strings.Replace(text, named, named+step.override+"\n", 1)
		if with == text {
			t.Fatalf("no %s in %s", named, text)
		}
		file := filepath.Join(c.Lab.Dir(), "cluster.toml")
		if err := os.WriteFile(file, []byte(with), 0o644); err != nil {
			t.Fatal(err)
		}
		since := c.Client.Mark()
		if _, err := c.Hactl(ctx, Nodes[0], "apply", file); err != nil {
			t.Fatal(err)
		}
		if err := c.waitSteady(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		out, err := c.measureOutcome(ctx, Outcome{Fault: "timing " + string(step.profile), From: owner}, since)
		if err != nil {
			t.Fatal(err)
		}
		st, err := c.Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s %s: outage %s, %d failed", step.profile, step.override, out.Outage, out.Failed)
		if out.To != owner || out.Failed != 0 || out.Violation() != "" {
			t.Errorf("owner %s -> %s, %d failed, %s", owner, out.To, out.Failed, out.Violation())
		}
		for _, name := range Nodes {
			var kept lease.Timing
			text, err := os.ReadFile(c.Lab.Node(name).Path("var", "lib", "had", "timing.json"))
			if err == nil {
				err = json.Unmarshal(text, &kept)
			}
			if err != nil || kept != st.Timing || kept.Profile != step.profile {
				t.Errorf("%s starts with %+v (%v), want %+v", name, kept, err, st.Timing)
			}
		}
	}
}

func TestAgentHasRealTimePriorityOnlyWithShortLeases(t *testing.T) {
	t.Parallel()
	f := newFixture(t, Options{Timing: string(lease.Standard)})
	policy := func(pid int) uint32 {
		attr, err := unix.SchedGetAttr(pid, 0)
		f.must(err)
		return attr.Policy
	}
	if policy(f.Supervisor(Nodes[0]).PID()) != unix.SCHED_RR {
		t.Skip("needs the right to a real-time policy")
	}
	agent, err := f.AgentPID(Nodes[0])
	f.must(err)
	if policy(agent) != unix.SCHED_NORMAL {
		t.Error("the agent has real-time priority with the standard profile")
	}

	f.opts.Timing = string(lease.LAN)
	text, err := f.Config()
	f.must(err)
	f.must(f.Apply(f.ctx, text))
	f.eventually("the agent has real-time priority", func() (bool, string) { return policy(agent) == unix.SCHED_RR, "" })
}
