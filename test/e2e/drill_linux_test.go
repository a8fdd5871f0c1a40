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
	repeatFlag  = flag.Int("e2e.n", 1, "repeat each drill this often")
	onlyFlag    = flag.String("e2e.only", "", "comma separated names of drills")
	timingFlag  = flag.String("e2e.timing", "lan", "comma separated profiles")
	serviceFlag = flag.String("e2e.service", "test", "test or tomcat")
	binFlag     = flag.String("e2e.bin", "",
		"take had, hactl and testservice from this directory instead of building them: another version, say")
	keepFlag = flag.String("e2e.keep", "", "keep what had logged in this directory")
)

func TestMain(m *testing.M) {
	if code, done, err := lab.Reexec(); done {
		os.Exit(code)
	} else if err != nil {
		fmt.Println("needs root or user namespaces:", err)
	}
	code := m.Run()
	if tempBinDir != "" {
		os.RemoveAll(tempBinDir)
	}
	os.Exit(code)
}

// buildPrograms returns the directory with the programs under test. It builds them only once, because linking
// takes longer than starting a cluster.
var (
	tempBinDir    string
	buildPrograms = sync.OnceValues(func() (dir string, err error) {
		if *binFlag != "" {
			return *binFlag, nil
		}
		if tempBinDir, err = os.MkdirTemp("", "had-programs-"); err != nil {
			return "", err
		}
		return tempBinDir, lab.Build(context.Background(), tempBinDir, "hacluster/cmd/had",
			"hacluster/cmd/hactl", lab.TestService)
	})
)

func beside(t *testing.T) { t.Parallel() }

func startTestCluster(t *testing.T, o Options) (*Cluster, context.Context) {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), time.Duration(20+10**repeatFlag)*time.Minute)
	t.Cleanup(cancel)
	if o.Log == nil {
		o.Log = t.Logf
	}
	var err error
	if o.Bin == "" {
		if o.Bin, err = buildPrograms(); err != nil {
			t.Fatal(err)
		}
	}
	c, err := StartCluster(ctx, o)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		for _, n := range Nodes {
			if p := c.Supervisor(n); p != nil && (t.Failed() || *keepFlag != "") {
				text, _ := os.ReadFile(p.Log)
				if *keepFlag != "" {
					name := strings.ReplaceAll(t.Name(), "/", "-") + "-" + n + ".log"
					if err := os.WriteFile(filepath.Join(*keepFlag, name), text, 0o644); err != nil {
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

// Each scenario must preserve S1 and stay within the outage limit. If the group does not move, no request may
// fail (L2, L3).
func TestFaultScenarios(t *testing.T) {
	list := Scenarios
	if *onlyFlag != "" {
		list = nil
		for _, name := range strings.Split(*onlyFlag, ",") {
			d, ok := FindScenario(name)
			if !ok {
				t.Fatalf("no drill %q", name)
			}
			list = append(list, d)
		}
	}
	for _, profile := range strings.Split(*timingFlag, ",") {
		t.Run(profile, func(t *testing.T) {
			c, ctx := startTestCluster(t, Options{Timing: profile, Service: *serviceFlag})
			c.checkScenarios(ctx, t, list)
		})
	}
}

// checkScenarios runs the whole list -e2e.n times, so that changes in the machine's load affect all scenarios
// equally.
func (c *Cluster) checkScenarios(ctx context.Context, t *testing.T, list []Scenario) (seen []Outcome) {
	for range *repeatFlag {
		for _, scenario := range list {
			out := c.runScenario(ctx, t, scenario, !scenario.MovesGroup)
			seen = append(seen, out)
			t.Logf("%-29s outage %8s, %3d failed, double %s (present %s, %s), %s -> %s", scenario.Name,
				out.Outage.Round(time.Millisecond), out.Failed, out.SplitBrain,
				out.DuplicateVIP.Round(time.Millisecond), out.Layer, out.From, out.To)
			if b := out.Violation(); b != "" {
				t.Error(b)
			}
			if moved := out.From != out.To; moved != scenario.MovesGroup {
				t.Errorf("%s: owner %s -> %s", scenario.Name, out.From, out.To)
			}
			if out.Outage > out.OutageLimit {
				t.Errorf("%s: clients waited for %s, at most %s (L1)", scenario.Name, out.Outage, out.OutageLimit)
			}
			if !scenario.MovesGroup && out.Failed > 0 {
				t.Errorf("%s: %d requests failed (L2, L3)", scenario.Name, out.Failed)
			}
		}
	}
	return seen
}

// The other tests use fast probes. docs/configuration.md states this limit for the default settings.
func TestDefaultProbeDetectsHang(t *testing.T) {
	beside(t)
	c, ctx := startTestCluster(t, Options{DefaultProbe: true})
	d, _ := FindScenario("service frozen")
	out := c.runScenario(ctx, t, d, false)
	t.Logf("outage %s", out.Outage)
	if out.From == out.To || out.Outage > 16*time.Second+outageMargin || out.Violation() != "" {
		t.Errorf("%+v %s", out, out.Violation())
	}
}

// This is the negative control for the other tests. It freezes the owner and removes its nftables filter, so
// the instruments must report a split brain.
func TestInstrumentsDetectSplitBrain(t *testing.T) {
	beside(t)
	c, ctx := startTestCluster(t, Options{})
	st, err := c.Status(ctx)
	if err != nil {
		t.Fatal(err)
	}
	if st.Timing.Layer != "gate" {
		t.Skip("needs nf_tables: there is no gate to tear down")
	}
	d, _ := FindScenario("all frozen")
	freeze := d.Inject
	d.Inject = func(ctx context.Context, c *Cluster, owner string) error {
		return errors.Join(freeze(ctx, c, owner), c.Lab.Node(owner).Do(func() error {
			return exec.CommandContext(ctx, "nft", "flush", "ruleset").Run()
		}))
	}
	out, err := c.Run(ctx, d)
	if err != nil {
		t.Fatal(err)
	}
	t.Logf("outage %s, %d failed, double %s, present %s: %s", out.Outage, out.Failed, out.SplitBrain,
		out.DuplicateVIP, out.Violation())
	if out.SplitBrain < 200*time.Millisecond || out.Violation() == "" {
		t.Errorf("without a gate two nodes answered for %s, and the verdict is %q", out.SplitBrain, out.Violation())
	}
}

// checkScenario runs a scenario and checks S1 and the final owner. If the group does not move, no request may
// fail.
func (c *Cluster) checkScenario(ctx context.Context, t *testing.T, scenario Scenario) {
	t.Helper()
	out := c.runScenario(ctx, t, scenario, !scenario.MovesGroup)
	t.Logf("%s: outage %s, %d requests failed, %s -> %s", scenario.Name, out.Outage.Round(time.Millisecond), out.Failed,
		out.From, out.To)
	if !scenario.MovesGroup && out.Failed > 0 || out.Violation() != "" || (out.From != out.To) != scenario.MovesGroup {
		t.Errorf("%s: %+v %s", scenario.Name, out, out.Violation())
	}
}
