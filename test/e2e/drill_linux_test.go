//go:build integration

package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/test/lab"
)

var (
	runs    = flag.Int("e2e.n", 1, "repeat each drill this often")
	only    = flag.String("e2e.only", "", "comma separated names of drills")
	timing  = flag.String("e2e.timing", "lan", "comma separated profiles")
	service = flag.String("e2e.service", "test", "test or tomcat")
	bin     = flag.String("e2e.bin", "",
		"take had, hactl and testservice from this directory instead of building them: another version, say")
	keep = flag.String("e2e.keep", "", "keep what had logged in this directory")
)

func TestMain(m *testing.M) {
	if code, done, err := lab.Reexec(); done {
		os.Exit(code)
	} else if err != nil {
		fmt.Println("needs root or user namespaces:", err)
	}
	code := m.Run()
	if programs != "" {
		os.RemoveAll(programs)
	}
	os.Exit(code)
}

// built are the programs of the clusters of these tests, compiled once: to link them takes longer than to form a
// cluster.
var (
	programs string
	built    = sync.OnceValues(func() (dir string, err error) {
		if *bin != "" {
			return *bin, nil
		}
		if programs, err = os.MkdirTemp("", "had-programs-"); err != nil {
			return "", err
		}
		return programs, lab.Build(context.Background(), programs, "hacluster/cmd/had",
			"hacluster/cmd/hactl", lab.TestService)
	})
)

// beside lets a test run at one time with others of its kind, when all those have ended that must be alone: it checks
// what holds however slow the machine is, and mostly waits. What measures, and where no client may notice anything,
// stays alone. They begin in the order of their files, and a long one in the last file would run alone at the end.
func beside(t *testing.T) { t.Parallel() }

func formed(t *testing.T, o Options) (*Cluster, context.Context) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(20+10**runs)*time.Minute)
	t.Cleanup(cancel)
	if o.Log == nil {
		o.Log = t.Logf
	}
	var err error
	if o.Bin == "" {
		if o.Bin, err = built(); err != nil {
			t.Fatal(err)
		}
	}
	c, err := Form(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, n := range Nodes {
			if p := c.Agent(n); p != nil && (t.Failed() || *keep != "") {
				text, _ := os.ReadFile(p.Log)
				if *keep != "" {
					name := strings.ReplaceAll(t.Name(), "/", "-") + "-" + n + ".log"
					if err := os.WriteFile(filepath.Join(*keep, name), text, 0o644); err != nil {
						t.Error(err)
					}
				}
				if t.Failed() {
					lines := strings.Split(string(text), "\n")
					t.Logf("--- had on %s\n%s", n, strings.Join(lines[max(0, len(lines)-60):], "\n"))
				}
			}
		}
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	return c, ctx
}

// TestDrills checks S1 and the length of the outage for every fault, and L2 and L3 where nothing may be noticed.
func TestDrills(t *testing.T) {
	list := Drills
	if *only != "" {
		list = nil
		for _, name := range strings.Split(*only, ",") {
			d, ok := Find(name)
			if !ok {
				t.Fatalf("no drill %q", name)
			}
			list = append(list, d)
		}
	}
	for _, profile := range strings.Split(*timing, ",") {
		t.Run(profile, func(t *testing.T) {
			c, ctx := formed(t, Options{Timing: profile, Service: *service})
			c.drills(ctx, t, list)
		})
	}
}

// drills runs each drill of the list as often as asked for, one after the other, so that no drill has a quiet hour
// for itself.
func (c *Cluster) drills(ctx context.Context, t *testing.T, list []Drill) (seen []Outcome) {
	for range *runs {
		for _, d := range list {
			out := c.judged(ctx, t, d, !d.Moves)
			seen = append(seen, out)
			t.Logf("%-29s outage %8s, %3d failed, double %s (present %s, %s), %s -> %s", d.Name,
				out.Outage.Round(time.Millisecond), out.Failed, out.Double,
				out.Present.Round(time.Millisecond), out.Layer, out.From, out.To)
			if b := out.Breach(); b != "" {
				t.Error(b)
			}
			if moved := out.From != out.To; moved != d.Moves {
				t.Errorf("%s: owner %s -> %s", d.Name, out.From, out.To)
			}
			if out.Outage > out.Limit {
				t.Errorf("%s: clients waited for %s, at most %s (L1)", d.Name, out.Outage, out.Limit)
			}
			if !d.Moves && out.Failed > 0 {
				t.Errorf("%s: %d requests failed (L2, L3)", d.Name, out.Failed)
			}
		}
	}
	return seen
}

// The probes of the other drills ask as often as those of the examples. docs/configuration.md names this limit.
func TestAHangIsFoundByProbesWithoutSettings(t *testing.T) {
	beside(t)
	c, ctx := formed(t, Options{PlainProbe: true})
	d, _ := Find("service frozen")
	out := c.judged(ctx, t, d, false)
	t.Logf("outage %s", out.Outage)
	if out.From == out.To || out.Outage > 16*time.Second+slack || out.Breach() != "" {
		t.Errorf("%+v %s", out, out.Breach())
	}
}

// TestDoubleOwnershipIsSeen shows that a zero in the tables means something: the gate of a node whose user space is
// frozen is torn down from outside, so that nothing but its kernel decides, and the judges must see two nodes answer.
func TestDoubleOwnershipIsSeen(t *testing.T) {
	beside(t)
	c, ctx := formed(t, Options{})
	st, err := c.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if st.Timing.Layer != "gate" {
		t.Skip("needs nf_tables: there is no gate to tear down")
	}
	d, _ := Find("all frozen")
	freeze := d.Fault
	d.Fault = func(ctx context.Context, c *Cluster, owner string) error {
		// Through a thread in the node's namespace: a command of the frozen node would freeze.
		return errors.Join(freeze(ctx, c, owner), c.Lab.Node(owner).Do(func() error {
			return exec.CommandContext(ctx, "nft", "flush", "ruleset").Run()
		}))
	}
	out, err := c.Run(ctx, d)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("outage %s, %d failed, double %s, present %s: %s", out.Outage, out.Failed, out.Double,
		out.Present, out.Breach())
	if out.Double < 200*time.Millisecond || out.Breach() == "" {
		t.Errorf("without a gate two nodes answered for %s, and the verdict is %q", out.Double, out.Breach())
	}
}

// passes runs a drill of an upgrade: the group moves only if the drill says so, and else no request may fail.
func (c *Cluster) passes(ctx context.Context, t *testing.T, d Drill) {
	t.Helper()
	out := c.judged(ctx, t, d, !d.Moves)
	t.Logf("%s: outage %s, %d requests failed, %s -> %s", d.Name, out.Outage.Round(time.Millisecond), out.Failed,
		out.From, out.To)
	if !d.Moves && out.Failed > 0 || out.Breach() != "" || (out.From != out.To) != d.Moves {
		t.Errorf("%s: %+v %s", d.Name, out, out.Breach())
	}
}
