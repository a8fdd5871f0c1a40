// Command demo forms a three-node cluster in network namespaces of this machine, injects faults, and reports what
// its users have noticed. scripts/demo builds and runs it.
package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"io"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"hacluster/test/e2e"
	"hacluster/test/lab"
)

// demo holds the flags and the output of one run.
type demo struct {
	bin, service, timing   string
	hot, keep, quick, down bool
	out                    io.Writer
}

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

func run(args []string, stdout, stderr io.Writer) int {
	if target := os.Getenv(forwardEnv); target != "" {
		return reportError(stderr, runForwarder(target))
	}
	d := demo{out: stdout}
	fs := flag.NewFlagSet("demo", flag.ContinueOnError)
	fs.SetOutput(stderr)
	fs.StringVar(&d.bin, "bin", "", "`DIR` that contains had, hactl and testservice (default: build them)")
	fs.StringVar(&d.service, "service", "auto", "Service to protect: auto, tomcat or test")
	fs.StringVar(&d.timing, "timing", "standard", "Timing profile: standard, lan or fast")
	fs.BoolVar(&d.hot, "hot", false, "Run the service on the standby too, instead of only on the owner")
	fs.BoolVar(&d.keep, "keep", false, "Leave the cluster running with its web console, and print commands to try")
	fs.BoolVar(&d.quick, "quick", false, "Inject only one failure")
	fs.BoolVar(&d.down, "down", false, "Remove the clusters that were left running by --keep")
	if err := fs.Parse(args); err != nil {
		if errors.Is(err, flag.ErrHelp) {
			return 0
		}
		return 2
	}
	if err := d.checkOptions(fs.Args()); err != nil {
		fmt.Fprintf(stderr, "demo: %v\n  what to do: see ./scripts/demo --help\n", err)
		return 2
	}
	if code, done, err := lab.Reexec(); done {
		return code
	} else if err != nil {
		fmt.Fprintf(stderr, "demo: %v\n  what to do: run the demo as root\n", err)
		return 1
	}
	if d.down {
		gone, err := lab.SweepAll()
		fmt.Fprintf(stdout, "Clusters removed: %d\n", len(gone))
		return reportError(stderr, err)
	}
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	err := d.run(ctx)
	if ctx.Err() != nil {
		fmt.Fprintln(stderr, "demo: interrupted. The cluster was removed.")
		return 130
	}
	return reportError(stderr, err)
}

// checkOptions refuses a mistyped command before it creates a cluster.
func (d *demo) checkOptions(arguments []string) error {
	switch {
	case len(arguments) > 0:
		return fmt.Errorf("%q is not an option", arguments[0])
	case !slices.Contains([]string{"auto", "tomcat", "test"}, d.service):
		return fmt.Errorf("--service must be auto, tomcat or test, not %q", d.service)
	case !slices.Contains([]string{"standard", "lan", "fast"}, d.timing):
		return fmt.Errorf("--timing must be standard, lan or fast, not %q", d.timing)
	case d.down && d.keep:
		return errors.New("--down and --keep cannot be combined")
	}
	return nil
}

// reportError prints err, if any, and returns the exit code.
func reportError(stderr io.Writer, err error) int {
	if err == nil {
		return 0
	}
	fmt.Fprintln(stderr, "demo:", err)
	return 1
}

// powerCutScenario is the only scenario that may lose uploads.
const powerCutScenario = "power cut"

// step is one event of the demo.
type step struct {
	name     string // Label in the summary.
	headline string // Format string in which %s is the owner.
	scenario e2e.Scenario
}

// steps returns the events of the demo. The pause is one that the timing profile tolerates.
func (d *demo) steps() []step {
	crash, _ := e2e.FindScenario("service killed")
	powerCut, _ := e2e.FindScenario(powerCutScenario)
	switchover, _ := e2e.FindScenario("planned move")
	crash.MovesGroup = d.hot // A cold service restarts in place.
	steps := []step{{"service crash", "The service on %s crashes (kill -9)", crash}}
	if d.quick {
		return steps
	}
	toleratedPause := map[string]time.Duration{"standard": 5 * time.Second, "lan": time.Second}
	if length, ok := toleratedPause[d.timing]; ok {
		steps = append(steps, step{fmt.Sprint("pause of ", length),
			"%s is paused for " + length.String() + ", as during a snapshot backup", e2e.PauseScenario(length)})
	}
	steps = append(steps,
		step{"power failure", "%s loses power", powerCut},
		step{"switchover", "Switchover from %s with \"hactl switchover\"", switchover})
	if d.service == "tomcat" {
		steps = append(steps, step{"deployment", "A WAR file is deployed while %s serves the clients",
			e2e.Scenario{Name: "deployment", MovesGroup: true, Inject: d.deploy}})
	}
	return steps
}

func (d *demo) printLine(format string, args ...any) { fmt.Fprintf(d.out, format+"\n", args...) }

func (d *demo) run(ctx context.Context) (err error) {
	d.chooseService()
	begun := time.Now()
	standby := "cold"
	if d.hot {
		standby = "hot"
	}
	d.printLine("Creating a cluster of three nodes in network namespaces (timing: %s, service: %s, standby: %s)\n",
		d.timing, d.service, standby)
	c, err := e2e.StartCluster(ctx, e2e.Options{Bin: d.bin, Timing: d.timing, Service: d.service, DefaultProbe: true,
		Cold: !d.hot, Mirrored: d.hasUploads(), RequestInterval: 250 * time.Millisecond,
		Console: d.keep, Prepare: d.installShop, Log: func(format string, args ...any) { d.printLine("  $ "+format, args...) }})
	if err != nil {
		return err
	}
	detached := false
	defer func() {
		if !detached {
			err = errors.Join(err, c.Close())
		}
	}()
	d.printLine("\nThe cluster was ready after %s. The service is online behind the virtual IP.\n",
		time.Since(begun).Round(100*time.Millisecond))
	if err := d.showHactl(ctx, c, "status"); err != nil {
		return err
	}
	results, err := d.runSteps(ctx, c)
	if err != nil {
		return err
	}
	if err := d.printSummary(results); err != nil {
		return err
	}
	if d.keep {
		detached = true
		return d.detach(ctx, c)
	}
	return nil
}

// chooseService resolves "auto" to Tomcat if it is installed, and to the test service otherwise.
func (d *demo) chooseService() {
	if d.service != "auto" {
		return
	}
	d.service = "test"
	if _, err := os.Stat("/usr/share/tomcat10/bin/bootstrap.jar"); err == nil {
		d.service = "tomcat"
	}
}

// runSteps injects one event after the other while users work.
func (d *demo) runSteps(ctx context.Context, c *e2e.Cluster) (results []result, _ error) {
	v, err := d.startVisitors(c)
	if err != nil {
		return nil, err
	}
	defer v.close()
	if err := v.waitServed(ctx); err != nil {
		return nil, err
	}

	for i, s := range d.steps() {
		r, err := d.runStep(ctx, c, v, i+1, s)
		if err != nil {
			return nil, err
		}
		results = append(results, r)
	}
	return results, nil
}

func (d *demo) runStep(ctx context.Context, c *e2e.Cluster, v *visitors, n int, s step) (result, error) {
	r := result{step: s}
	if err := c.WaitReady(ctx); err != nil {
		return r, err
	}
	owner, err := c.Owner(ctx)
	if err != nil {
		return r, err
	}

	d.printLine("\n--- %d. "+s.headline, n, owner)
	if r.outcome, err = c.Run(ctx, s.scenario); err != nil {
		return r, err
	}
	if err := v.waitServed(ctx); err != nil {
		return r, err
	}
	from, to := r.outcome.From, r.outcome.To
	r.impact = v.takeImpact(c.Lab.Node(to))
	wait := r.longestWait.Round(waitPrecision)

	if !s.scenario.MovesGroup {
		if from != to {
			return r, fmt.Errorf("the %s caused a failover from %s to %s", s.name, from, to)
		}
		d.printLine("    No failover: %s is still the owner. Longest wait: %s", to, wait)
		return r, nil
	}
	d.printLine("    The group moved to %s. Longest wait: %s\n", to, wait)
	st, err := c.Status(ctx)
	if err != nil {
		return r, err
	}
	d.printLine("    Reason: %s", e2e.MainGroup(st).Why.Message.String())
	for _, e := range e2e.MainGroup(st).Why.Evidence {
		d.printLine("         %s", e)
	}
	if len(r.lostUploads) > 0 {
		d.printLine("    Uploads that had not reached %s: %d. Set aside on %s after its return: %d",
			to, len(r.lostUploads), from, countSetAside(c.Lab.Node(from), r.lostUploads))
	}
	return r, nil
}

func (d *demo) showHactl(ctx context.Context, c *e2e.Cluster, args ...string) error {
	d.printLine("$ hactl %s", strings.Join(args, " "))
	out, err := c.Hactl(ctx, e2e.Nodes[0], args...)
	fmt.Fprint(d.out, out)
	return err
}

// detach leaves the cluster running. It writes a wrapper that runs hactl on the first node, and prints how to
// use it.
func (d *demo) detach(ctx context.Context, c *e2e.Cluster) error {
	path := filepath.Join(c.Lab.Dir(), "hactl")
	first := c.Lab.Node(e2e.Nodes[0])
	script := fmt.Sprintf("#!/bin/sh\n# hactl on %s of the demo's cluster\nexec nsenter --net=%s %s --socket %s \"$@\"\n",
		first.Name, first.NetNS(), filepath.Join(c.Bin, "hactl"), first.Path("run", "had.sock"))
	if err := os.WriteFile(path, []byte(script), 0o755); err != nil {
		return err
	}
	d.printLine("\nThe cluster keeps running. Try these commands as root:")
	for _, cmd := range []string{"status", "switchover --wait", "events", "node drain tomcat1 --wait",
		"node resume tomcat1"} {
		d.printLine("  %s %s", path, cmd)
	}
	d.printLine("  nsenter --net=%s curl http://%s:%d/", c.Lab.Client().NetNS(), c.VIP.Addr(), e2e.Port)
	if err := d.publishConsole(ctx, c, path); err != nil {
		d.printLine("\nThe web console is not available: %v", err)
	}
	d.printLine("\nThe logs are in %s. To remove the cluster, run:\n  ./scripts/demo --down", first.Path("log"))
	return c.Lab.Detach()
}
