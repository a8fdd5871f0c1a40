//go:build release

package drill

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/lease"
)

// TestRetime: another timing is applied to a living cluster, and no client notices. Where Raft has other timers,
// `apply` says what to start again, and that costs nothing either (L3).
func TestRetime(t *testing.T) {
	beside(t)
	c, ctx := formed(t, Options{})
	for _, step := range []struct {
		profile  lease.Profile
		override string
		restart  bool
	}{
		{lease.Fast, "", false}, // the Raft timers of lan
		{lease.Fast, `timing_override = { raft_heartbeat = "200ms" }`, true},
		{lease.LAN, "", true},
	} {
		owner, err := c.Owner(ctx)
		if err != nil {
			t.Fatal(err)
		}
		if err := c.steady(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		c.o.Timing = string(step.profile)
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
		said, err := c.Hactl(ctx, Nodes[0], "apply", file)
		if err != nil {
			t.Fatal(err)
		}
		if asked := strings.Contains(said, "systemctl restart had"); asked != step.restart {
			t.Errorf("%s %s: asked for a restart: %v, want %v\n%s", step.profile, step.override, asked, step.restart, said)
		}
		if step.restart {
			for _, name := range Nodes {
				if err := c.RestartAgent(name); err != nil {
					t.Fatal(err)
				}
				if err := c.poll(ctx, name+" has all of the timing", func() (bool, string) {
					st, err := c.Status(ctx)
					for _, n := range st.Nodes {
						if n.Name == name {
							return n.State == "up" && !slices.Contains(n.Flags, "needs-restart"), fmt.Sprint(n.State, n.Flags)
						}
					}
					return false, fmt.Sprint(err)
				}); err != nil {
					t.Fatal(err)
				}
			}
			if err := c.WaitReady(ctx); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.steady(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		out, err := c.outcome(ctx, Outcome{Fault: "timing " + string(step.profile), From: owner}, since)
		if err != nil {
			t.Fatal(err)
		}
		st, err := c.Status(ctx)
		if err != nil {
			t.Fatal(err)
		}
		t.Logf("%s %s: outage %s, %d failed", step.profile, step.override, out.Outage, out.Failed)
		if out.To != owner || out.Failed != 0 || out.Breach() != "" {
			t.Errorf("owner %s -> %s, %d failed, %s", owner, out.To, out.Failed, out.Breach())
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
