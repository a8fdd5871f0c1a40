//go:build integration

package e2e

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

// selectScenarios filters the scenarios by -e2e.only and repeats them -e2e.n times.
func selectScenarios(t *testing.T, all []Scenario) (list []Scenario) {
	t.Helper()
	for range *repeatFlag {
		for _, d := range all {
			if *onlyFlag == "" || slices.Contains(strings.Split(*onlyFlag, ","), d.Name) {
				list = append(list, d)
			}
		}
	}
	if len(list) == 0 {
		t.Fatalf("unknown scenario %q", *onlyFlag)
	}
	return list
}

// checkSystemdScenarios runs the selected scenarios and checks S1, the final owner and L3.
func checkSystemdScenarios(ctx context.Context, t *testing.T, c *Cluster, list []Scenario) {
	t.Helper()
	for _, scenario := range selectScenarios(t, list) {
		wantNoFailures := !scenario.MovesGroup && scenario.Name != "service killed"
		out := c.runScenario(ctx, t, scenario, wantNoFailures)
		t.Logf("%-22s outage %8s, %3d failed, double %s, %s -> %s", scenario.Name, out.Outage.Round(time.Millisecond), out.Failed,
			out.SplitBrain, out.From, out.To)
		if b := out.Violation(); b != "" {
			t.Error(b)
		}
		if moved := out.From != out.To; moved != scenario.MovesGroup {
			t.Errorf("%s: owner %s -> %s", scenario.Name, out.From, out.To)
		}
		if wantNoFailures && out.Failed > 0 {
			t.Errorf("%s: %d requests failed (L3)", scenario.Name, out.Failed)
		}
	}
}

// expectNoSandboxOrWatchdogErrors checks that had.service denied the agents nothing, and that its watchdog
// never fired.
func expectNoSandboxOrWatchdogErrors(ctx context.Context, t *testing.T, c *Cluster) {
	t.Helper()
	for _, n := range Nodes {
		lines, err := c.permissionErrors(ctx, n)
		if err != nil || len(lines) > 0 {
			t.Errorf("had on %s is denied what it needs (%v):\n%s", n, err, strings.Join(lines, "\n"))
		}
		text, err := c.Journal(ctx, n)
		if err != nil || strings.Contains(text, "Watchdog timeout") ||
			strings.Contains(text, "Failed with result 'watchdog'") {
			t.Errorf("the watchdog ended had on %s (%v)", n, err)
		}
	}
}

func TestSystemdHotStandby(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Timing: *timingFlag, Service: "test"})
	checkSystemdHotStandby(ctx, t, c)
}

// checkSystemdHotStandby checks S1, L1, L2 and L3 with systemd and a hot standby.
func checkSystemdHotStandby(ctx context.Context, t *testing.T, c *Cluster) {
	for _, n := range members {
		expectOutput(ctx, t, c, n, "Restart=no", "systemctl", "show", "--property=Restart", TomcatUnit)
		expectOutput(ctx, t, c, n, "disabled", "systemctl", "is-enabled", TomcatUnit)
		expectOutput(ctx, t, c, n, "enabled", "systemctl", "is-enabled", AgentUnit)
	}
	if out, err := c.Hactl(ctx, Nodes[0], "status"); err != nil { // Exit code 0 means healthy, without warnings.
		t.Errorf("hactl status: %v\n%s", err, out)
	} else {
		t.Log(out)
	}
	if out, err := c.Shell(ctx, Nodes[0], "systemd-analyze", "security", "--no-pager", AgentUnit); err != nil {
		t.Error(err)
	} else {
		t.Log(out[strings.LastIndexByte(out, '\n')+1:])
	}
	checkMissingUnitIsReported(ctx, t, c)
	checkSandbox(ctx, t, c)
	checkKeyRotation(ctx, t, c)
	checkSystemdScenarios(ctx, t, c, slices.DeleteFunc(slices.Clone(SystemdScenarios), func(d Scenario) bool {
		// TestRollingRuns and TestSystemdReboot cover these two scenarios.
		return *onlyFlag == "" && (d.Name == "planned move" || d.Name == "systemctl reboot")
	}))
	if *onlyFlag == "" {
		expectNoSandboxOrWatchdogErrors(ctx, t, c)
		checkUninstall(ctx, t, c)
	}
}

// checkMissingUnitIsReported applies a unit that no node has (an error), and one that only one node has (a
// warning).
func checkMissingUnitIsReported(ctx context.Context, t *testing.T, c *Cluster) {
	t.Helper()
	text, err := c.systemdConfig()
	if err != nil {
		t.Fatal(err)
	}
	const file = "/root/other.toml"
	unit := func(name string) {
		if err := c.System(Nodes[0]).WriteFile(file, []byte(strings.ReplaceAll(text, TomcatUnit, name)), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	unit("tomcat01.service")
	for _, args := range [][]string{{"apply", "--dry-run", file}, {"apply", file}} {
		want := "group.resource.unit: unit tomcat01.service is not installed on tomcat1 and tomcat2. " +
			`Did you mean "tomcat10.service"?`
		// Retry, because a busy systemd may not answer within the time that the check allows.
		if err := c.waitUntil(ctx, "hactl names the right unit", func() (bool, string) {
			out, err := c.Hactl(ctx, Nodes[0], args...)
			return err != nil && strings.Contains(unwrapLines(out+err.Error()), want), fmt.Sprint(out, err)
		}); err != nil {
			t.Error(err)
		}
	}
	unit("only-here.service")
	if err := c.System(Nodes[0]).WriteFile("/etc/systemd/system/only-here.service",
		[]byte("[Service]\nExecStart=/bin/sleep inf\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := c.waitUntil(ctx, "a unit of one node only is a warning", func() (bool, string) {
		out, err := c.Shell(ctx, Nodes[0], "hactl", "apply", "--dry-run", file)
		return err == nil && strings.Contains(unwrapLines(out),
			"unit only-here.service is not installed on tomcat2"), fmt.Sprint(out, err)
	}); err != nil {
		t.Error(err)
	}
}

// checkKeyRotation rotates the keys in /etc, which the sandbox protects, and restarts all agents. No request
// may fail.
func checkKeyRotation(ctx context.Context, t *testing.T, c *Cluster) {
	t.Helper()
	c.checkScenario(ctx, t, Scenario{Name: "cluster rotate-keys", Inject: func(ctx context.Context, c *Cluster, owner string) error {
		if out, err := c.Hactl(ctx, owner, "cluster", "rotate-keys", "--yes"); err != nil || !strings.Contains(out, "encryption key on all nodes") {
			return fmt.Errorf("%q, %v", out, err)
		}
		for _, node := range Nodes {
			if err := errors.Join(systemctlAgent("restart")(ctx, c, node), c.WaitReady(ctx)); err != nil {
				return err
			}
		}
		return nil
	}})
}

// checkSandbox checks that the unit's restrictions are in effect. systemd silently skips those that a host
// does not support.
func checkSandbox(ctx context.Context, t *testing.T, c *Cluster) {
	t.Helper()
	pid, err := c.Shell(ctx, Nodes[0], "systemctl", "show", "--property=MainPID", "--value", AgentUnit)
	if err != nil {
		t.Fatal(err)
	}
	status, err := c.Shell(ctx, Nodes[0], "cat", "/proc/"+pid+"/status")
	if err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{"NoNewPrivs:\t1\n", "Seccomp:\t2\n"} {
		if !strings.Contains(status, want) {
			t.Errorf("had runs without %q", want)
		}
	}
	if _, err := c.Shell(ctx, Nodes[0], "nsenter", "--target="+pid, "--mount", "touch",
		"/usr/local/bin/new"); err == nil || !strings.Contains(err.Error(), "Read-only") {
		t.Errorf("had may write to /usr: %v", err)
	}
	// had must run with priority 1 under SCHED_RR. These are fields 40 and 41 of proc_pid_stat(5).
	stat, err := c.Shell(ctx, Nodes[0], "cat", "/proc/"+pid+"/stat")
	fields := strings.Fields(stat[strings.LastIndex(stat, ")")+1:]) // Starts at field 3.
	if err != nil || len(fields) < 40 {
		t.Fatalf("reading the process status: %q, %v", stat, err)
	}
	isRealTime := fields[37] == "1" && fields[38] == "2"
	if !isRealTime && !hasRTGroupScheduling() {
		t.Errorf("had runs without real-time priority: %q, %v", stat, err)
	}
	for _, line := range strings.Split(status, "\n") {
		if strings.HasPrefix(line, "CapEff") || strings.HasPrefix(line, "Seccomp") || strings.HasPrefix(line, "VmLck") {
			t.Log(line)
		}
	}
}

// checkUninstall stops and uninstalls had on the owner.
func checkUninstall(ctx context.Context, t *testing.T, c *Cluster) {
	t.Helper()
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	out, err := c.Shell(ctx, owner, "systemctl", "status", "--no-pager", "--lines=0", AgentUnit)
	if err != nil {
		t.Error(err)
	}
	t.Log(out)
	if _, err := c.Shell(ctx, owner, "systemctl", "stop", AgentUnit); err != nil {
		t.Error(err)
	}
	if err := c.checkNoVIP(owner); err != nil {
		t.Error("after systemctl stop: ", err)
	}
	expectOutput(ctx, t, c, owner, "", "had", "release")
	expectOutput(ctx, t, c, owner, "Result=success", "systemctl", "show", "--property=Result", AgentUnit)
	expectOutput(ctx, t, c, owner, "active", "systemctl", "is-active", TomcatUnit) // A hot-standby service keeps running.
	if out, err = c.Shell(ctx, owner, "had", "uninstall"); err != nil {
		t.Error(err)
	}
	t.Log(out)
	if !strings.Contains(out, "systemctl enable "+TomcatUnit) {
		t.Error("uninstall says nothing of the next boot, at which nobody starts the service")
	}
	expectOutput(ctx, t, c, owner, "Restart=on-abort", "systemctl", "show", "--property=Restart", TomcatUnit)
	expectOutput(ctx, t, c, owner, "LoadState=not-found", "systemctl", "show", "--property=LoadState", AgentUnit)
	if _, err := c.Shell(ctx, owner, "ls", "/etc/had/had.toml", "/var/lib/had"); err != nil {
		t.Error("uninstall keeps the node's identity: ", err)
	}
	if err := c.checkNoVIP(owner); err != nil {
		t.Error("after had uninstall: ", err)
	}
}

func TestSystemdColdStandby(t *testing.T) {
	t.Parallel()
	c, ctx := startSystemdTestCluster(t, Options{Timing: *timingFlag, Cold: true, Service: "test"})
	checkSystemdColdStandby(ctx, t, c)
}

// checkSystemdColdStandby checks S1 and S2 with a cold standby, and the warnings about units that systemd would start
// by itself.
func checkSystemdColdStandby(ctx context.Context, t *testing.T, c *Cluster) {
	defer watchExclusive(t, 5*time.Millisecond, c.hasServiceProcess)()
	checkSystemdScenarios(ctx, t, c, coldStandbyScenarios)
	if *onlyFlag == "" {
		checkAutostartWarnings(ctx, t, c)
		checkSlowStop(ctx, t, c)
		expectNoSandboxOrWatchdogErrors(ctx, t, c)
	}
}

// checkAutostartWarnings checks that the status warns while the service's unit is enabled and has
// Restart=always.
func checkAutostartWarnings(ctx context.Context, t *testing.T, c *Cluster) {
	t.Helper()
	const n = "tomcat2"
	file := "/etc/systemd/system/" + TomcatUnit + ".d/zzz-local.conf" // This sorts after had's own drop-in.
	if err := c.System(n).WriteFile(file, []byte("[Service]\nRestart=always\n"), 0o644); err != nil {
		t.Fatal(err)
	}
	for _, args := range [][]string{{"systemctl", "enable", TomcatUnit}, {"systemctl", "daemon-reload"}} {
		if _, err := c.Shell(ctx, n, args...); err != nil {
			t.Fatal(err)
		}
	}
	warns := func(want ...catalog.Code) func() (bool, string) {
		return func() (bool, string) {
			st, err := c.Status(ctx)
			var got []catalog.Code
			for _, in := range st.Incidents {
				if in.Subject.Node == n {
					got = append(got, in.Code)
				}
			}
			slices.Sort(got)
			return err == nil && len(st.Incidents) == len(want) && slices.Equal(got, want), fmt.Sprint(st.Incidents, err)
		}
	}
	if err := c.waitUntil(ctx, "the status warns",
		warns(catalog.ServiceStartsAtBoot, catalog.UnitRestartsItself)); err != nil {
		t.Error(err)
	}
	out, _ := c.Hactl(ctx, "witness", "status") // The exit code is 1 for a degraded cluster.
	t.Log(out)
	if _, err := c.Shell(ctx, n, "sh", "-c", "rm "+file+" && systemctl disable "+TomcatUnit); err != nil {
		t.Fatal(err)
	}
	if err := c.waitUntil(ctx, "the status no longer warns", warns()); err != nil {
		t.Error(err)
	}
}

// checkSlowStop stops an agent whose service takes longer to stop than the agent's watchdog interval.
func checkSlowStop(ctx context.Context, t *testing.T, c *Cluster) {
	t.Helper()
	owner, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}

	// The agent gets its interval on the standby. A restart of the owner would also test whether the machine keeps its lease.
	owner = OtherMember(owner)
	for unit, text := range map[string]string{AgentUnit: "WatchdogSec=1", TomcatUnit: "ExecStop=/bin/sleep 3"} {
		if err := c.System(owner).WriteFile("/etc/systemd/system/"+unit+".d/90-test.conf", []byte("[Service]\n"+text+"\n"),
			0o644); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := c.Shell(ctx, owner, "sh", "-c", "systemctl daemon-reload && systemctl restart "+AgentUnit); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Hactl(ctx, "witness", "group", "move", Group, "--to", owner, "--force", "--wait"); err != nil {
		t.Fatal(err)
	}
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}

	started := time.Now()
	if _, err := c.Shell(ctx, owner, "systemctl", "stop", AgentUnit); err != nil {
		t.Fatal(err)
	}
	if time.Since(started) < 2*time.Second {
		events, _ := c.Hactl(ctx, "witness", "events")
		t.Errorf("the service was not stopped before the agent ended:\n%s", events)
	}
	expectOutput(ctx, t, c, owner, "Result=success", "systemctl", "show", "--property=Result", AgentUnit)
	expectOutput(ctx, t, c, owner, "inactive", "systemctl", "is-active", TomcatUnit)
	if err := c.checkNoVIP(owner); err != nil {
		t.Error(err)
	}
}
