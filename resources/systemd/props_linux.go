package systemd

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/resources"
)

// unitProps holds the unit properties that this package uses (org.freedesktop.systemd1(5)).
type unitProps struct {
	ID          string   // canonical name
	Names       []string // including aliases
	LoadState   string
	LoadError   string
	ActiveState string
	SubState    string
	Job         uint32 // ID of the queued job, or 0

	// Settings from the unit files.
	FileState   string
	DropIns     []string
	SourcePath  string // the file from which the unit was generated
	Triggers    []string
	TriggeredBy []string
	PulledInBy  []string // the loaded units whose start also starts this unit
	Parts       []string // ConsistsOf: systemd stops these units too, but does not wait for them
	Before      []string
	After       []string
	BindsTo     []string
	Requires    []string
	Wants       []string

	// Properties that only services have.
	Type            string
	Restart         string
	Slice           string
	Program         string // executable of the first ExecStart=
	RemainAfterExit bool
	WatchdogUSec    uint64 // 0 or math.MaxUint64 if the watchdog is disabled
	Result          string
	Cgroup          string
	MainPID         uint32
	ExitStatus      int32
	Launch          unitLaunch
	Start           startSettings

	// Containers is Spec.Cgroup. systemd does not know that this cgroup belongs to the unit, so Driver.show adds it.
	Containers proc.Slice

	// Timestamps in microseconds of CLOCK_MONOTONIC. They are 0 if the event has not occurred since the unit was loaded.
	Condition    uint64 // systemd checked whether it may start the unit
	InactiveExit uint64 // the unit began to start
	ActiveEnter  uint64 // the unit became active
	ActiveExit   uint64 // the unit began to stop
	MainStart    uint64
	MainExit     uint64
	RunStart     uint64 // the later of ActiveEnter and MainStart, which identifies the run
}

// parseProps converts the results of GetAll. A value of an unexpected type counts as missing, because systemd
// may be newer.
func parseProps(unit, service map[string]any) unitProps {
	str := func(m map[string]any, k string) string { s, _ := m[k].(string); return s }
	p := unitProps{ID: str(unit, "Id"), LoadState: str(unit, "LoadState"), ActiveState: str(unit, "ActiveState"),
		SubState: str(unit, "SubState"), Result: str(service, "Result"), Cgroup: str(service, "ControlGroup")}
	p.Launch = parseLaunch(unit, service)
	p.Start = parseStartSettings(unit, service)
	p.FileState = str(unit, "UnitFileState")
	p.Restart = str(service, "Restart")
	p.Type = str(service, "Type")
	p.Slice = str(service, "Slice")
	p.RemainAfterExit, _ = service["RemainAfterExit"].(bool)
	p.WatchdogUSec, _ = service["WatchdogUSec"].(uint64)
	p.MainPID, _ = service["MainPID"].(uint32)
	p.Condition, _ = unit["ConditionTimestampMonotonic"].(uint64)
	p.InactiveExit, _ = unit["InactiveExitTimestampMonotonic"].(uint64)
	p.ActiveEnter, _ = unit["ActiveEnterTimestampMonotonic"].(uint64)
	p.ActiveExit, _ = unit["ActiveExitTimestampMonotonic"].(uint64)
	p.MainStart, _ = service["ExecMainStartTimestampMonotonic"].(uint64)
	p.MainExit, _ = service["ExecMainExitTimestampMonotonic"].(uint64)
	p.ExitStatus, _ = service["ExecMainStatus"].(int32)
	p.RunStart = max(p.ActiveEnter, p.MainStart)
	p.TriggeredBy, _ = unit["TriggeredBy"].([]string)
	p.Triggers, _ = unit["Triggers"].([]string)
	p.Names, _ = unit["Names"].([]string)
	p.SourcePath = str(unit, "SourcePath")
	for _, key := range []string{"WantedBy", "RequiredBy", "BoundBy", "UpheldBy"} {
		units, _ := unit[key].([]string)
		p.PulledInBy = append(p.PulledInBy, units...)
	}
	slices.Sort(p.PulledInBy)
	p.PulledInBy = slices.Compact(p.PulledInBy)
	p.Parts, _ = unit["ConsistsOf"].([]string)
	if starts, _ := service["ExecStart"].([][]any); len(starts) > 0 && len(starts[0]) > 0 {
		p.Program, _ = starts[0][0].(string)
	}
	p.DropIns, _ = unit["DropInPaths"].([]string)
	p.Before, _ = unit["Before"].([]string)
	p.After, _ = unit["After"].([]string)
	p.Requires, _ = unit["Requires"].([]string)
	p.Wants, _ = unit["Wants"].([]string)
	p.BindsTo, _ = unit["BindsTo"].([]string)
	if job, ok := unit["Job"].([]any); ok && len(job) > 0 {
		p.Job, _ = job[0].(uint32)
	}
	if e, ok := unit["LoadError"].([]any); ok && len(e) > 1 {
		p.LoadError, _ = e[1].(string)
	}
	return p
}

// isStopped reports whether systemd considers the unit stopped. Its cgroup may still contain processes.
func (p unitProps) isStopped() bool { return p.ActiveState == "inactive" || p.ActiveState == "failed" }

// status maps the states of systemd. An unknown state counts as pending, neither running nor failed, so that no
// decision depends on it.
func (p unitProps) status() resources.Status {
	s := resources.Status{PID: int(p.MainPID), Detail: p.ActiveState + " (" + p.SubState + ")"}
	failedResult := p.Result != "" && p.Result != "success"
	switch how := p.describeResult(); {
	case failedResult && how != "" && p.ActiveState != "active":
		s.Detail = how
	case failedResult:
		s.Detail += ", result " + p.Result
	}
	if p.LoadState != "" && p.LoadState != "loaded" {
		s.Detail += ", unit is " + p.LoadState
	}
	mainExited := p.MainExit > p.MainStart
	switch p.ActiveState {
	case "active", "refreshing":
		s.Running = true
	case "reloading": // This state lasts until ExecReload= finishes, even if the main process has died.
		reloadMayReplaceMain := p.Type == "forking" || p.RemainAfterExit
		exitedUnexpectedly := mainExited && !reloadMayReplaceMain
		if p.MainPID == 0 && (failedResult || exitedUnexpectedly) {
			s.Pending, s.Failed = true, true
		} else {
			s.Running = true
		}
	case "inactive":
	case "failed", "maintenance":
		s.Failed = true
	case "activating":
		s.Pending = true
		s.Failed = strings.HasPrefix(p.SubState, "auto-restart")
	case "deactivating": // After the main process has exited, systemd may wait forever for the others.
		s.Pending = true
		s.Failed = failedResult || mainExited
	default:
		s.Pending = true
	}
	if p.Job != 0 && !s.Running && p.ActiveState != "reloading" { // The unit is restarting or waiting for another unit.
		s.Pending, s.Failed = true, false
	}
	return s
}

// show returns the shared connection and the unit's properties. Like systemctl show, it loads the unit.
func (d *Driver) show(ctx context.Context) (*sdbus.Conn, unitProps, error) {
	conn, p, err := showUnit(ctx, d.unit)
	p.Containers = d.slice()
	return conn, p, err
}

// showUnit is Driver.show for any unit. It retries while systemd re-executes itself.
func showUnit(ctx context.Context, unit string) (conn *sdbus.Conn, p unitProps, err error) {
	err = retryOnNoReply(ctx, func() error {
		conn, p, err = showOnce(ctx, unit)
		return err
	})
	return conn, p, err
}

func showOnce(ctx context.Context, unit string) (*sdbus.Conn, unitProps, error) {
	conn, err := Connect(ctx)
	if err != nil {
		return nil, unitProps{}, err
	}
	u, err := conn.GetUnitPropertiesContext(ctx, unit)
	if err != nil {
		return nil, unitProps{}, fmt.Errorf("querying unit %s: %w", unit, err)
	}
	var service map[string]any
	if strings.HasSuffix(unit, ".service") {
		if service, err = conn.GetUnitTypePropertiesContext(ctx, unit, "Service"); err != nil {
			return nil, unitProps{}, fmt.Errorf("querying unit %s: %w", unit, err)
		}
	}
	return conn, parseProps(u, service), nil
}

// describeResult describes how the unit failed, or returns "" if systemd has no details.
func (p unitProps) describeResult() string {
	switch p.Result {
	case "exit-code":
		if p.ExitStatus == 0 { // ExitStatus covers only the main process.
			if c, found := p.Start.failedCommand(); found {
				return fmt.Sprintf("exit status %d from %s", c.ExitStatus, c.Program)
			}
			return "nonzero exit status from a command such as ExecStartPre"
		}
		return fmt.Sprintf("exit status %d", p.ExitStatus)
	case "signal", "core-dump":
		name := unix.SignalName(unix.Signal(p.ExitStatus))
		if name == "" {
			return ""
		}
		return "killed by " + name
	case "oom-kill":
		return "killed by the kernel's out-of-memory (OOM) killer"
	case "watchdog":
		return "killed by systemd after a watchdog timeout (WatchdogSec)"
	}
	return ""
}

// bootTime converts a systemd timestamp, which excludes time in suspend, to the boot-time clock.
func bootTime(monotonicMicros uint64) time.Time {
	return clock.FromBoot(time.Duration(monotonicMicros)*time.Microsecond + clock.TotalSuspended())
}
