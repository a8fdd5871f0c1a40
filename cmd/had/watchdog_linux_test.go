//go:build integration

package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"hacluster/internal/base/clock"
)

// watchdogFixture runs a one-node cluster with the real programs in a network namespace. Its watchdog device
// is a file that records every call (see the pseudowatchdog build tag). Its group has a script resource that
// a test can make unstoppable.
type watchdogFixture struct {
	t      *testing.T
	dir    string
	device string
	cmd    *exec.Cmd
	log    logFile // output of the latest run
	runs   int
	ended  chan error
}

// logFile is the path of had's output. With a pipe, Wait would also wait for the executor that had leaves
// behind.
type logFile string

func (l logFile) String() string {
	text, _ := os.ReadFile(string(l))
	return string(text)
}

func (fx *watchdogFixture) path(name string) string { return filepath.Join(fx.dir, name) }

func (fx *watchdogFixture) mustRun(name string, args ...string) string {
	fx.t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		fx.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

func (fx *watchdogFixture) hactl(args ...string) string {
	fx.t.Helper()
	return fx.mustRun(fx.path("hactl"), append([]string{"--socket", fx.path("run/had.sock")}, args...)...)
}

// newWatchdogFixture builds the programs and initializes the cluster.
func newWatchdogFixture(t *testing.T) *watchdogFixture {
	t.Helper()
	if os.Getenv(ownNetworkVar) == "" {
		t.Skip("needs root")
	}
	fx := &watchdogFixture{t: t, dir: t.TempDir()}
	fx.device = fx.path("watchdog")
	if bin := os.Getenv("HAD_TEST_BIN"); bin != "" { // These binaries were built with the pseudowatchdog tag.
		fx.mustRun("cp", filepath.Join(bin, "had"), filepath.Join(bin, "hactl"), fx.dir)
	} else {
		// The race detector enables cgo, with which these commands would compile the whole source tree again.
		fx.mustRun("env", "CGO_ENABLED=0", "go", "build", "-tags", "pseudowatchdog", "-o", fx.path("had"), ".")
		fx.mustRun("env", "CGO_ENABLED=0", "go", "build", "-o", fx.path("hactl"), "../hactl")
	}
	for _, args := range [][]string{{"link", "set", "lo", "up"},
		{"link", "add", "k0", "type", "veth", "peer", "name", "k1"},
		{"addr", "add", "198.18.7.9/24", "dev", "k0"}, {"link", "set", "k0", "up"}, {"link", "set", "k1", "up"}} {
		fx.mustRun("ip", args...)
	}
	t.Cleanup(func() { exec.Command("ip", "link", "del", "k0").Run() })
	fx.hactl("init", "--cluster", "watchdog", "--name", "n1", "--address", "198.18.7.9", "--dir", fx.path("etc"),
		"--data-dir", fx.path("var"))
	text, err := os.ReadFile(fx.path("etc/had.toml"))
	if err != nil {
		t.Fatal(err)
	}
	for key, value := range map[string]string{"socket": fx.path("run/had.sock"), "mode": "required", "device": fx.device,
		"timeout": "5s"} {
		line := regexp.MustCompile(`(?m)^` + key + ` = ".*"$`)
		if !line.Match(text) {
			t.Fatalf("no %s in\n%s", key, text)
		}
		text = line.ReplaceAll(text, []byte(key+" = "+strconv.Quote(value)))
	}
	fx.write("etc/had.toml", string(text), 0o600)
	fx.write("svc", "#!/bin/sh\ncase $1 in\nstart) touch "+fx.path("runs")+";;\nstop) [ -e "+fx.path("stuck")+" ] || rm -f "+
		fx.path("runs")+";;\nstatus) [ -e "+fx.path("runs")+" ] || exit 3;;\nesac\n", 0o755)
	fx.write("cluster.toml", fmt.Sprintf(`name = "watchdog"
timing = "lan"
nodes = ["n1"]

[[group]]
name = "web"

[[group.resource]]
name = "svc"
type = "script"
start = [%[1]q, "start"]
stop = [%[1]q, "stop"]
status = [%[1]q, "status"]
`, fx.path("svc")), 0o644)
	return fx
}

func (fx *watchdogFixture) write(name, text string, mode os.FileMode) {
	fx.t.Helper()
	if err := os.WriteFile(fx.path(name), []byte(text), mode); err != nil {
		fx.t.Fatal(err)
	}
}

// run starts had and returns when the service is online.
func (fx *watchdogFixture) run() {
	fx.t.Helper()
	fx.runs++
	fx.log, fx.ended = logFile(fx.path(fmt.Sprintf("log%d", fx.runs))), make(chan error, 1)
	out, err := os.Create(string(fx.log))
	if err != nil {
		fx.t.Fatal(err)
	}
	defer out.Close()
	cmd := exec.Command(fx.path("had"), "run", "--config", fx.path("etc/had.toml"))
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		fx.t.Fatal(err)
	}
	fx.cmd = cmd
	ended, log := fx.ended, fx.log
	go func() { ended <- cmd.Wait() }()
	fx.t.Cleanup(func() {
		if child := fx.agentPID(cmd.Process.Pid); child > 0 {
			syscall.Kill(child, syscall.SIGKILL)
		}
		cmd.Process.Kill()
		if fx.t.Failed() {
			fx.t.Logf("had:\n%s", log)
		}
	})
	applied := false
	fx.waitFor("the service is online", func() bool {
		if !applied {
			applied = exec.Command(fx.path("hactl"), "--socket", fx.path("run/had.sock"), "apply",
				fx.path("cluster.toml")).Run() == nil
		}
		_, err := os.Stat(fx.path("runs"))
		return applied && err == nil
	})
}

// agentPID returns the PID of the supervisor's child, or 0 if it has none.
func (fx *watchdogFixture) agentPID(parent int) int {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/children", parent, parent))
	all := strings.Fields(string(text))
	tasks, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/children", parent))
	for _, f := range tasks {
		text, _ := os.ReadFile(f)
		all = append(all, strings.Fields(string(text))...)
	}
	if len(all) == 0 {
		return 0
	}
	pid, _ := strconv.Atoi(all[0])
	return pid
}

func (fx *watchdogFixture) waitFor(what string, ok func() bool) {
	fx.t.Helper()
	const limit = time.Minute
	for end := time.Now().Add(limit); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			fx.t.Fatalf("%s: not within %s\ncalls:\n%s\nhad:\n%s", what, limit, strings.Join(fx.deviceCalls(), "\n"), fx.log)
		}
	}
}

// deviceCalls returns the calls that the device has recorded, oldest first.
func (fx *watchdogFixture) deviceCalls() []string {
	text, err := os.ReadFile(fx.device)
	if err != nil {
		fx.t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func (fx *watchdogFixture) sinceLastFeed() time.Duration {
	last := int64(0)
	for _, line := range fx.deviceCalls() {
		if at, what, _ := strings.Cut(line, " "); what == "feed" {
			last, _ = strconv.ParseInt(at, 10, 64)
		}
	}
	return time.Duration(clock.Now().UnixMilli()-last) * time.Millisecond
}

func (fx *watchdogFixture) stop(sig syscall.Signal) {
	fx.t.Helper()
	if err := fx.cmd.Process.Signal(sig); err != nil {
		fx.t.Fatal(err)
	}
	select {
	case <-fx.ended:
	case <-time.After(30 * time.Second):
		fx.t.Fatalf("had does not end\n%s", fx.log)
	}
}

// checkNeverExpired checks that the armed device was always fed within its timeout.
func (fx *watchdogFixture) checkNeverExpired() {
	fx.t.Helper()
	armed, last := false, int64(0)
	for _, line := range fx.deviceCalls() {
		text, what, _ := strings.Cut(line, " ")
		at, _ := strconv.ParseInt(text, 10, 64)
		if armed && at-last > 5000 {
			fx.t.Errorf("not fed for %d ms before %q: this machine was reset", at-last, line)
		}
		switch what {
		case "open", "feed":
			armed, last = true, at
		case "write V":
			armed = false
		}
	}
}

// The watchdog is fed while the node is healthy, across restarts, and without an agent once everything is
// released. It is not fed while a service may outlive its lease. A graceful stop disarms it.
func TestNodeWatchdogLifecycle(t *testing.T) {
	fx := newWatchdogFixture(t)
	// In mode "required", had does not start without a device.
	out, err := exec.Command(fx.path("had"), "run", "--config", fx.path("etc/had.toml")).CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != exitConfig ||
		!strings.Contains(string(out), `watchdog.mode is "required"`) {
		t.Fatalf("without a device: %v, want exit code %d\n%s", err, exitConfig, out)
	}
	out, err = exec.Command(fx.path("had"), "run", "--alone", "--config", fx.path("etc/had.toml")).CombinedOutput()
	if !errors.As(err, &exit) || exit.ExitCode() != exitConfig {
		t.Fatalf("without a supervisor: %v, want exit code %d\n%s", err, exitConfig, out)
	}
	fx.write("watchdog", "", 0o600)
	fx.run()
	if list := fx.hactl("node", "list", "-o", "json"); !strings.Contains(list, "watchdog (pseudo, 5s)") {
		t.Errorf("the node does not say that it has a watchdog:\n%s", list)
	}
	fx.waitFor("fed while healthy", func() bool { return len(fx.deviceCalls()) > 5 })

	first := fx.agentPID(fx.cmd.Process.Pid)

	// Users of keepalived send SIGHUP to reload. The remaining steps fail unless the supervisor survives it.
	fx.cmd.Process.Signal(syscall.SIGHUP)

	// The supervisor restarts a killed agent.
	syscall.Kill(first, syscall.SIGKILL)
	fx.waitFor("another agent with a lease",
		func() bool { return strings.Count(fx.log.String(), "acquired the first lease") == 2 })
	// The agent reports its deadline in its next reconcile pass, and writes it to the held file first.
	readHeldFile := func() string { return fx.mustRun("cat", fx.path("run/held")) }
	before := readHeldFile()
	fx.waitFor("the new agent reports a deadline", func() bool { return readHeldFile() != before })

	// had is restarted under its lease, as an upgrade does: the device stays armed, and the successor feeds it.
	fx.stop(syscall.SIGUSR1)
	if last := fx.deviceCalls()[len(fx.deviceCalls())-1]; !strings.HasSuffix(last, "close") ||
		strings.Contains(strings.Join(fx.deviceCalls(), "\n"), "write V") {
		t.Errorf("a restart under the lease must leave the device armed: %q", last)
	}
	fx.run()
	time.Sleep(2 * time.Second) // By then the first supervisor's executor has finished.
	fx.checkNeverExpired()
	if strings.Contains(strings.Join(fx.deviceCalls(), "\n"), "write V") {
		t.Error("somebody disarmed the device under its successor")
	}

	fed := func() bool { _, err := os.Stat(fx.path("run/lease.watchdog")); return err == nil }
	if !fed() {
		t.Error("an executor would disarm the device if this supervisor were killed")
	}

	fx.checkHungAgent()
	fx.stop(syscall.SIGTERM)
	if fed() {
		t.Error("an executor would leave the device armed")
	}
	if calls := strings.Join(fx.deviceCalls(), "\n"); !strings.HasSuffix(strings.TrimSpace(calls), "close") ||
		strings.Count(calls, "write V") != 1 {
		t.Errorf("an orderly stop must disarm the device, once:\n%s", calls)
	}
}

// checkHungAgent pauses the agent and prevents its restart. The service first refuses to stop, and later
// stops.
func (fx *watchdogFixture) checkHungAgent() {
	fx.t.Helper()
	fx.checkNeverExpired()
	fx.write("stuck", "", 0o600)
	if err := os.Rename(fx.path("had"), fx.path("had.away")); err != nil {
		fx.t.Fatal(err)
	}
	syscall.Kill(fx.agentPID(fx.cmd.Process.Pid), syscall.SIGSTOP)
	// A real device would reset the machine at this point.
	fx.waitFor("it starves", func() bool { return fx.sinceLastFeed() > 5*time.Second })
	if !strings.Contains(fx.log.String(), "stopped feeding the watchdog") {
		fx.t.Errorf("nothing says why:\n%s", fx.log)
	}
	os.Remove(fx.path("stuck"))
	fx.waitFor("it is fed again when everything is gone, although there is no agent",
		func() bool { return fx.sinceLastFeed() < 5*time.Second })
	if _, err := os.Stat(fx.path("runs")); err == nil {
		fx.t.Error("fed although the service still runs")
	}
	if err := os.Rename(fx.path("had.away"), fx.path("had")); err != nil {
		fx.t.Fatal(err)
	}
	fx.waitFor("the next agent starts the service again",
		func() bool { _, err := os.Stat(fx.path("runs")); return err == nil })
	fx.waitFor("what the supervisor did is in the history", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		out, _ := exec.CommandContext(ctx, fx.path("hactl"), "--socket", fx.path("run/had.sock"), "events",
			"-o", "json").CombinedOutput()
		return strings.Contains(string(out), "the supervisor on n1 enforced the lease of resource svc")
	})
}
