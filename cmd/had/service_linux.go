package main

import (
	"context"
	"fmt"
	"io"
	"math"
	"os"
	"strings"
	"syscall"
	"time"

	"github.com/coreos/go-systemd/v22/daemon"
	"github.com/coreos/go-systemd/v22/dbus"
	godbus "github.com/godbus/dbus/v5"
	"github.com/urfave/cli/v2"

	"hacluster/resources/systemd"
)

// unitName is the unit of a node. Further witnesses of a machine have had@NAME.service.
const unitName = "had.service"

// keepSignal ends the agent and leaves all resources and addresses as they are, for an upgrade by hand.
var keepSignal os.Signal = syscall.SIGUSR1

var stopSignals = []os.Signal{syscall.SIGTERM, syscall.SIGINT, keepSignal}

// notifyServiceManager tells systemd the state of had (sd_notify(3)). Outside of systemd it does nothing.
func notifyServiceManager(s serviceState) { _, _ = daemon.SdNotify(false, string(s)) }

// crashOutput is where the agent writes the trace of a crash.
func crashOutput() io.Writer { return os.Stderr }

// keepaliveInterval returns the interval at which systemd expects a message.
func keepaliveInterval() time.Duration {
	if limit, err := daemon.SdWatchdogEnabled(false); err == nil && limit > 0 {
		return limit / 3
	}
	return 5 * time.Second
}

// ownUnit returns the unit of this agent, and the connection to systemd. That works without a bus daemon, too.
func ownUnit(ctx context.Context) (*dbus.Conn, string, error) {
	conn, err := systemd.Connect(ctx)
	if err != nil {
		return nil, "", err
	}
	unit, err := conn.GetUnitNameByPID(ctx, uint32(os.Getpid()))
	if err != nil {
		return nil, "", fmt.Errorf("had runs outside of systemd: %w", err)
	}
	return conn, unit, nil
}

// autostartWarning returns a warning if somebody has disabled the unit of this agent; empty: no, or it is not known.
func autostartWarning(ctx context.Context) string {
	conn, unit, err := ownUnit(ctx)
	if err != nil {
		return ""
	}
	p, err := conn.GetUnitPropertyContext(ctx, unit, "UnitFileState")
	if err != nil || p.Value.Value() != "disabled" {
		return ""
	}
	return "had does not start at the next boot: `systemctl enable " + unit + "` changes that"
}

// describeService returns what systemd knows of this agent's unit, as far as it helps to find a fault.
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
		if all[name] != uint64(math.MaxUint64) { // not counted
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

// isRestartPending reports that systemd will start the agent again as soon as it has ended: the pending job of our unit is
// a restart, or the agent exited on its own and Restart= applies. When this is uncertain, it returns false.
func isRestartPending(ctx context.Context) bool {
	if os.Getenv("INVOCATION_ID") == "" {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	conn, unit, err := ownUnit(ctx)
	if err != nil {
		return false
	}
	p, err := conn.GetUnitPropertyContext(ctx, unit, "Job")
	if err != nil {
		return false
	}
	job, ok := p.Value.Value().([]any)
	if !ok || len(job) == 0 {
		return false
	}
	if id, ok := job[0].(uint32); ok && id == 0 {
		// No stop was requested. This variable exists only in ExecStopPost= (systemd.exec(5)). The agent has exited on its
		// own, and Restart=always follows. Where it does not, as after exit code 78, running resources continue to serve
		// until the lease ends.
		return os.Getenv("SERVICE_RESULT") != ""
	}
	jobs, err := conn.ListJobsContext(ctx)
	if err != nil {
		return false
	}
	path, _ := job[1].(godbus.ObjectPath)
	for _, j := range jobs {
		if j.JobPath == path {
			return j.JobType == "restart" || j.JobType == "start"
		}
	}
	return false
}

// systemCommands are the commands that only the operating system calls.
func systemCommands() []*cli.Command { return nil }
