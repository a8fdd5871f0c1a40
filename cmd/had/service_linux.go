package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"os/signal"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/coreos/go-systemd/v22/dbus"
	"github.com/urfave/cli/v2"

	"hacluster/internal/base/clock"
	"hacluster/internal/guard/supervisor"
	"hacluster/resources/systemd"
)

// unitName is the systemd unit of the agent. Additional witnesses on the same machine use had@NAME.service.
const unitName = "had.service"

// keepSignal stops the agent but keeps its resources and VIPs, for a manual upgrade.
var keepSignal os.Signal = syscall.SIGUSR1

var stopSignals = []os.Signal{syscall.SIGTERM, syscall.SIGINT, keepSignal}

// notifyServiceManager sends a state to systemd (sd_notify(3)). It does nothing outside systemd.
func notifyServiceManager(s serviceState) { _, _ = daemon.SdNotify(false, string(s)) }

// motdFile returns the path of the login message, or "" if there is none. Only had.service names a path, because only
// its ExecStopPost= removes the file after the supervisor and the agent were both killed.
//
// The file is no link into /run/had, because SELinux policies let sshd read /run/motd.d but not all of /run.
func motdFile() string { return os.Getenv("HAD_MOTD_FILE") }

// crashOutput returns the destination for the stack trace of a crashed agent.
func crashOutput() io.Writer { return os.Stderr }

// keepaliveInterval returns how often to send systemd a keepalive for WatchdogSec=.
func keepaliveInterval() time.Duration {
	if limit, err := daemon.SdWatchdogEnabled(false); err == nil && limit > 0 {
		return limit / 3
	}
	return 5 * time.Second
}

// statePostponeKill asks systemd to wait another 30 seconds before it kills the supervisor.
const statePostponeKill serviceState = "EXTEND_TIMEOUT_USEC=30000000"

// handleWatchdogTimeout turns the SIGABRT of systemd's watchdog into a restart that keeps the services, which it requests
// through signals. systemd cannot tell a long pause of the machine from a hang, and the death of the supervisor would make
// the agent kill the exclusive services. A supervisor that does hang is killed after TimeoutAbortSec=.
func handleWatchdogTimeout(ctx context.Context, s *supervisor.Supervisor, signals chan<- os.Signal) (stop func()) {
	if limit, err := daemon.SdWatchdogEnabled(false); err != nil || limit == 0 {
		return func() {}
	}
	aborts := make(chan os.Signal, 1)
	signal.Notify(aborts, syscall.SIGABRT)

	ctx, cancel := context.WithCancel(ctx)
	var handler sync.WaitGroup
	handler.Go(func() {
		select {
		case <-ctx.Done():
			return
		case <-aborts:
		}
		s.Log.Warn("systemd's watchdog has timed out, which a long pause of this machine can cause; " +
			"had restarts as soon as the services can keep running")
		if !s.WaitForHarmlessRestart(ctx, clock.Now, func() { notifyServiceManager(statePostponeKill) }) {
			return
		}
		select {
		case <-ctx.Done():
		case signals <- keepSignal:
		}
	})
	return func() {
		cancel()
		handler.Wait()
	}
}

// ownUnit returns a connection to systemd and the name of this process's unit. It does not need a D-Bus
// daemon.
func ownUnit(ctx context.Context) (*dbus.Conn, string, error) {
	conn, err := systemd.Connect(ctx)
	if err != nil {
		return nil, "", err
	}
	unit, err := conn.GetUnitNameByPID(ctx, uint32(os.Getpid()))
	if err != nil {
		return nil, "", fmt.Errorf("had is not running under systemd: %w", err)
	}
	return conn, unit, nil
}

// autostartRemedy returns the command that enables the agent's unit if it is known to be disabled, and "" otherwise.
func autostartRemedy(ctx context.Context) string {
	conn, unit, err := ownUnit(ctx)
	if err != nil {
		return ""
	}
	p, err := conn.GetUnitPropertyContext(ctx, unit, "UnitFileState")
	if err != nil || p.Value.Value() != "disabled" {
		return ""
	}
	return "systemctl enable " + unit
}

// describeService returns the properties of the agent's unit that are useful for diagnostics.
func describeService(ctx context.Context) string {
	conn, unit, err := ownUnit(ctx)
	if err != nil {
		return err.Error() + "\n"
	}
	all, err := conn.GetAllPropertiesContext(ctx, unit)
	if err != nil {
		return err.Error() + "\n"
	}
	var b strings.Builder
	for _, name := range []string{"Id", "ActiveState", "SubState", "Result", "NRestarts", "UnitFileState", "FragmentPath",
		"DropInPaths", "NeedDaemonReload", "MemoryCurrent", "CPUUsageNSec", "TasksCurrent"} {
		if all[name] != uint64(math.MaxUint64) { // This value means that accounting is off.
			fmt.Fprintf(&b, "%s=%v\n", name, all[name])
		}
	}
	for _, name := range []string{"ActiveEnterTimestamp", "ExecMainStartTimestamp"} {
		if at, ok := all[name].(uint64); ok && at > 0 {
			fmt.Fprintf(&b, "%s=%s\n", name, time.UnixMicro(int64(at)).Format(time.RFC3339))
		}
	}
	return b.String()
}

// jobQueryTimeout outlasts a reload of systemd on a busy machine. Without a reply, a restart would move the groups (L3). The
// agent renews its lease while it waits. TimeoutStopSec= must cover this time too.
const jobQueryTimeout = 10 * time.Second

// findStopKind asks systemd what follows the stop of the agent. The agent restarts if the unit has a restart job, or if the
// agent exited on its own and Restart= applies.
func findStopKind(ctx context.Context) stopKind {
	if !isUnderSystemd() {
		return stopIndefinitely
	}
	ctx, cancel := context.WithTimeout(ctx, jobQueryTimeout)
	defer cancel()
	conn, unit, err := ownUnit(ctx)
	if err != nil {
		return stopIndefinitely
	}
	jobs, err := conn.ListJobsContext(ctx)
	if err != nil {
		return stopIndefinitely
	}
	return classifyStop(jobs, unit, os.Getenv("SERVICE_RESULT") != "")
}

// rebootTargets are the units that systemd starts for a reboot (systemd.special(7)).
var rebootTargets = []string{"reboot.target", "kexec.target", "soft-reboot.target"}

// classifyStop interprets the jobs of systemd. hasExited means that SERVICE_RESULT is set, as in ExecStopPost= (systemd.exec(5)).
func classifyStop(jobs []dbus.JobStatus, unit string, hasExited bool) stopKind {
	own := slices.IndexFunc(jobs, func(j dbus.JobStatus) bool { return j.Unit == unit })
	startsReboot := func(j dbus.JobStatus) bool { return j.JobType == "start" && slices.Contains(rebootTargets, j.Unit) }
	switch {
	// No stop was requested, so the agent has exited on its own and Restart=always applies. If it does not, as after exit
	// code 78, the resources keep running until the lease expires.
	case own < 0 && hasExited:
		return stopForRestart
	case own >= 0 && (jobs[own].JobType == "restart" || jobs[own].JobType == "start"):
		return stopForRestart
	case slices.ContainsFunc(jobs, startsReboot):
		return stopForReboot
	}
	return stopIndefinitely
}

// systemCommands returns the commands that only the operating system calls.
func systemCommands() []*cli.Command { return nil }
