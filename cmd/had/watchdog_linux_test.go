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

	"hacluster/internal/clock"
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

func (k *watchdogFixture) path(name string) string { return filepath.Join(k.dir, name) }

func (k *watchdogFixture) mustRun(name string, args ...string) string {
	k.t.Helper()
	out, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		k.t.Fatalf("%s %v: %v\n%s", name, args, err, out)
	}
	return string(out)
}

func (k *watchdogFixture) hactl(args ...string) string {
	k.t.Helper()
	return k.mustRun(k.path("hactl"), append([]string{"--socket", k.path("run/had.sock")}, args...)...)
}

// newWatchdogFixture builds the programs and initializes the cluster.
func newWatchdogFixture(t *testing.T) *watchdogFixture {
	t.Helper()
	if os.Getenv(ownNetworkVar) == "" {
		t.Skip("needs root")
	}
	if testing.Short() {
		t.Skip("builds programs and takes a minute")
	}
	k := &watchdogFixture{t: t, dir: t.TempDir()}
	k.device = k.path("watchdog")
	if bin := os.Getenv("HAD_TEST_BIN"); bin != "" { // These binaries were built with the pseudowatchdog tag.
		k.mustRun("cp", filepath.Join(bin, "had"), filepath.Join(bin, "hactl"), k.dir)
	} else {
		k.mustRun("go", "build", "-tags", "pseudowatchdog", "-o", k.path("had"), ".")
		k.mustRun("go", "build", "-o", k.path("hactl"), "../hactl")
	}
	for _, args := range [][]string{{"link", "set", "lo", "up"},
		{"link", "add", "k0", "type", "veth", "peer", "name", "k1"},
		{"addr", "add", "198.18.7.9/24", "dev", "k0"}, {"link", "set", "k0", "up"}, {"link", "set", "k1", "up"}} {
		k.mustRun("ip", args...)
	}
	t.Cleanup(func() { exec.Command("ip", "link", "del", "k0").Run() })
	k.hactl("init", "--cluster", "kennel", "--name", "n1", "--address", "198.18.7.9", "--dir", k.path("etc"),
		"--data-dir", k.path("var"))
	text, err := os.ReadFile(k.path("etc/had.toml"))
	if err != nil {
		t.Fatal(err)
	}
	for key, value := range map[string]string{"socket": k.path("run/had.sock"), "mode": "required", "device": k.device,
		"timeout": "5s"} {
		line := regexp.MustCompile(`(?m)^` + key + ` = ".*"$`)
		if !line.Match(text) {
			t.Fatalf("no %s in\n%s", key, text)
		}
		text = line.ReplaceAll(text, []byte(key+" = "+strconv.Quote(value)))
	}
	k.write("etc/had.toml", string(text), 0o600)
	k.write("svc", "#!/bin/sh\ncase $1 in\nstart) touch "+k.path("runs")+";;\nstop) [ -e "+k.path("stuck")+" ] || rm -f "+
		k.path("runs")+";;\nstatus) [ -e "+k.path("runs")+" ] || exit 3;;\nesac\n", 0o755)
	k.write("cluster.toml", fmt.Sprintf(`name = "kennel"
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
`, k.path("svc")), 0o644)
	return k
}

func (k *watchdogFixture) write(name, text string, mode os.FileMode) {
	k.t.Helper()
	if err := os.WriteFile(k.path(name), []byte(text), mode); err != nil {
		k.t.Fatal(err)
	}
}

// run starts had and returns when the service is online.
func (k *watchdogFixture) run() {
	k.t.Helper()
	k.runs++
	k.log, k.ended = logFile(k.path(fmt.Sprintf("log%d", k.runs))), make(chan error, 1)
	out, err := os.Create(string(k.log))
	if err != nil {
		k.t.Fatal(err)
	}
	defer out.Close()
	cmd := exec.Command(k.path("had"), "run", "--config", k.path("etc/had.toml"))
	cmd.Stdout, cmd.Stderr = out, out
	if err := cmd.Start(); err != nil {
		k.t.Fatal(err)
	}
	k.cmd = cmd
	ended, log := k.ended, k.log
	go func() { ended <- cmd.Wait() }()
	k.t.Cleanup(func() {
		if child := k.agentPID(cmd.Process.Pid); child > 0 {
			syscall.Kill(child, syscall.SIGKILL)
		}
		cmd.Process.Kill()
		if k.t.Failed() {
			k.t.Logf("had:\n%s", log)
		}
	})
	applied := false
	k.waitFor(30*time.Second, "the service is online", func() bool {
		if !applied {
			applied = exec.Command(k.path("hactl"), "--socket", k.path("run/had.sock"), "apply",
				k.path("cluster.toml")).Run() == nil
		}
		_, err := os.Stat(k.path("runs"))
		return applied && err == nil
	})
}

// agentPID returns the PID of the supervisor's child, or 0 if it has none.
func (k *watchdogFixture) agentPID(parent int) int {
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

func (k *watchdogFixture) waitFor(limit time.Duration, what string, ok func() bool) {
	k.t.Helper()
	for end := time.Now().Add(limit); !ok(); time.Sleep(20 * time.Millisecond) {
		if time.Now().After(end) {
			k.t.Fatalf("%s: not within %s\nbook:\n%s\nhad:\n%s", what, limit, strings.Join(k.deviceCalls(), "\n"), k.log)
		}
	}
}

// deviceCalls returns the calls that the device has recorded, oldest first.
func (k *watchdogFixture) deviceCalls() []string {
	text, err := os.ReadFile(k.device)
	if err != nil {
		k.t.Fatal(err)
	}
	return strings.Split(strings.TrimSpace(string(text)), "\n")
}

func (k *watchdogFixture) sinceLastFeed() time.Duration {
	last := int64(0)
	for _, line := range k.deviceCalls() {
		if at, what, _ := strings.Cut(line, " "); what == "feed" {
			last, _ = strconv.ParseInt(at, 10, 64)
		}
	}
	return time.Duration(clock.Now().UnixMilli()-last) * time.Millisecond
}

func (k *watchdogFixture) stop(sig syscall.Signal) {
	k.t.Helper()
	if err := k.cmd.Process.Signal(sig); err != nil {
		k.t.Fatal(err)
	}
	select {
	case <-k.ended:
	case <-time.After(30 * time.Second):
		k.t.Fatalf("had does not end\n%s", k.log)
	}
}

// checkNeverExpired checks that the armed device was always fed within its timeout.
func (k *watchdogFixture) checkNeverExpired() {
	k.t.Helper()
	armed, last := false, int64(0)
	for _, line := range k.deviceCalls() {
		text, what, _ := strings.Cut(line, " ")
		at, _ := strconv.ParseInt(text, 10, 64)
		if armed && at-last > 5000 {
			k.t.Errorf("not fed for %d ms before %q: this machine was reset", at-last, line)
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
	k := newWatchdogFixture(t)
	// In mode "required", had does not start without a device.
	out, err := exec.Command(k.path("had"), "run", "--config", k.path("etc/had.toml")).CombinedOutput()
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != exitConfig ||
		!strings.Contains(string(out), "watchdog.mode is required") {
		t.Fatalf("without a device: %v, want exit code %d\n%s", err, exitConfig, out)
	}
	out, err = exec.Command(k.path("had"), "run", "--alone", "--config", k.path("etc/had.toml")).CombinedOutput()
	if !errors.As(err, &exit) || exit.ExitCode() != exitConfig {
		t.Fatalf("without a supervisor: %v, want exit code %d\n%s", err, exitConfig, out)
	}
	k.write("watchdog", "", 0o600)
	k.run()
	if list := k.hactl("node", "list", "-o", "json"); !strings.Contains(list, "watchdog (pseudo, 5s)") {
		t.Errorf("the node does not say that it has a watchdog:\n%s", list)
	}
	k.waitFor(5*time.Second, "fed while healthy", func() bool { return len(k.deviceCalls()) > 5 })

	first := k.agentPID(k.cmd.Process.Pid)

	// Users of keepalived send SIGHUP to reload. The remaining steps fail unless the supervisor survives it.
	k.cmd.Process.Signal(syscall.SIGHUP)

	// The supervisor restarts a killed agent.
	syscall.Kill(first, syscall.SIGKILL)
	k.waitFor(20*time.Second, "another agent with a lease",
		func() bool { return strings.Count(k.log.String(), "this agent holds a lease") == 2 })
	time.Sleep(300 * time.Millisecond) // The agent reports its deadline in its next reconcile pass.

	// had is restarted under its lease, as an upgrade does: the device stays armed, and the successor feeds it.
	k.stop(syscall.SIGUSR1)
	if last := k.deviceCalls()[len(k.deviceCalls())-1]; !strings.HasSuffix(last, "close") ||
		strings.Contains(strings.Join(k.deviceCalls(), "\n"), "write V") {
		t.Errorf("a restart under the lease must leave the device armed: %q", last)
	}
	k.run()
	time.Sleep(2 * time.Second) // By then the first supervisor's executor has finished.
	k.checkNeverExpired()
	if strings.Contains(strings.Join(k.deviceCalls(), "\n"), "write V") {
		t.Error("somebody disarmed the device under its successor")
	}

	fed := func() bool { _, err := os.Stat(k.path("run/lease.watchdog")); return err == nil }
	if !fed() {
		t.Error("an executor would disarm the device if this supervisor were killed")
	}

	k.checkHungAgent()
	if k.stop(syscall.SIGTERM); fed() {
		t.Error("an executor would leave the device armed")
	}
	if book := strings.Join(k.deviceCalls(), "\n"); !strings.HasSuffix(strings.TrimSpace(book), "close") ||
		strings.Count(book, "write V") != 1 {
		t.Errorf("an orderly stop must disarm the device, once:\n%s", book)
	}
}

// checkHungAgent pauses the agent and prevents its restart. The service first refuses to stop, and later
// stops.
func (k *watchdogFixture) checkHungAgent() {
	k.t.Helper()
	k.checkNeverExpired()
	k.write("stuck", "", 0o600)
	if err := os.Rename(k.path("had"), k.path("had.away")); err != nil {
		k.t.Fatal(err)
	}
	syscall.Kill(k.agentPID(k.cmd.Process.Pid), syscall.SIGSTOP)
	// A real device would reset the machine at this point.
	k.waitFor(30*time.Second, "it starves", func() bool { return k.sinceLastFeed() > 5*time.Second })
	if !strings.Contains(k.log.String(), "not feeding the watchdog") {
		k.t.Errorf("nothing says why:\n%s", k.log)
	}
	os.Remove(k.path("stuck"))
	k.waitFor(10*time.Second, "it is fed again when everything is gone, although there is no agent",
		func() bool { return k.sinceLastFeed() < time.Second })
	if _, err := os.Stat(k.path("runs")); err == nil {
		k.t.Error("fed although the service still runs")
	}
	if err := os.Rename(k.path("had.away"), k.path("had")); err != nil {
		k.t.Fatal(err)
	}
	k.waitFor(30*time.Second, "the next agent starts the service again",
		func() bool { _, err := os.Stat(k.path("runs")); return err == nil })
	k.waitFor(10*time.Second, "what the supervisor did is in the history", func() bool {
		ctx, cancel := context.WithTimeout(context.Background(), 5*time.Second)
		defer cancel()
		out, _ := exec.CommandContext(ctx, k.path("hactl"), "--socket", k.path("run/had.sock"), "events",
			"--long").CombinedOutput()
		return strings.Contains(string(out), "the supervisor acted for svc on n1")
	})
}
