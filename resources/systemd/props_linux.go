package systemd

import (
	"context"
	"fmt"
	"strings"

	sdbus "github.com/coreos/go-systemd/v22/dbus"

	"hacluster/resources"
)

// unitProps are the properties this package reads (org.freedesktop.systemd1(5)).
type unitProps struct {
	ID                           string // its name; the other names are aliases
	Load, LoadError, Active, Sub string
	Job                          uint32 // 0: none is queued
	// of a service:
	Result, Cgroup string
	MainPID        uint32
	ExitStatus     int32
	Launch         unitLaunch

	unitSettings
	unitTimes
}

// unitSettings are those that the files of a unit determine.
type unitSettings struct {
	FileState              string
	TriggeredBy, DropIns   []string
	Parts                  []string // the units that systemd stops along with it, without waiting for them
	Before, After, BindsTo []string
	Requires, Wants        []string
	// of a service:
	Restart, Type, Slice string
	Program              string // of its first ExecStart
	RemainAfterExit      bool
	WatchdogUSec         uint64 // 0 or the maximum: no watchdog
}

// unitTimes are in microseconds of CLOCK_MONOTONIC; 0: never, or not since systemd loaded the unit.
type unitTimes struct {
	Came, Entered, Left uint64 // when it last began to start, became active, and began to stop
	MainStart, MainExit uint64
	Begun               uint64 // when it became active or its main process was executed, the later
}

// parseProps reads GetAll answers. A value of an unexpected type counts as missing, because systemd may be newer.
func parseProps(unit, service map[string]any) unitProps {
	str := func(m map[string]any, k string) string { s, _ := m[k].(string); return s }
	p := unitProps{ID: str(unit, "Id"), Load: str(unit, "LoadState"), Active: str(unit, "ActiveState"),
		Sub: str(unit, "SubState"), Result: str(service, "Result"), Cgroup: str(service, "ControlGroup")}
	p.Launch = parseLaunch(unit, service)
	p.FileState = str(unit, "UnitFileState")
	p.Restart, p.Type, p.Slice = str(service, "Restart"), str(service, "Type"), str(service, "Slice")
	p.RemainAfterExit, _ = service["RemainAfterExit"].(bool)
	p.WatchdogUSec, _ = service["WatchdogUSec"].(uint64)
	p.MainPID, _ = service["MainPID"].(uint32)
	p.Came, _ = unit["InactiveExitTimestampMonotonic"].(uint64)
	p.Entered, _ = unit["ActiveEnterTimestampMonotonic"].(uint64)
	p.Left, _ = unit["ActiveExitTimestampMonotonic"].(uint64)
	p.MainStart, _ = service["ExecMainStartTimestampMonotonic"].(uint64)
	p.MainExit, _ = service["ExecMainExitTimestampMonotonic"].(uint64)
	p.ExitStatus, _ = service["ExecMainStatus"].(int32)
	p.Begun = max(p.Entered, p.MainStart)
	p.TriggeredBy, _ = unit["TriggeredBy"].([]string)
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

// settled reports that systemd has no process of the unit running.
func (p unitProps) settled() bool { return p.Active == "inactive" || p.Active == "failed" }

// status maps the states of systemd. An unknown state counts as pending, neither running nor failed, so that no
// decision depends on it.
func (p unitProps) status() resources.Status {
	s := resources.Status{PID: int(p.MainPID), Detail: p.Active + " (" + p.Sub + ")"}
	bad := p.Result != "" && p.Result != "success"
	switch how := p.how(); {
	case bad && how != "" && p.Active != "active":
		s.Detail = how
	case bad:
		s.Detail += ", result " + p.Result
	}
	if p.Load != "" && p.Load != "loaded" {
		s.Detail += ", unit is " + p.Load
	}
	switch p.Active {
	case "active", "refreshing":
		s.Running = true
	case "reloading": // it stays so until the command of the reload ends, also when the main process has died
		replaced := p.Type == "forking" || p.RemainAfterExit // that command may start another one
		died := p.MainPID == 0 && (bad || p.MainExit > p.MainStart && !replaced)
		s.Running, s.Pending, s.Failed = !died, died, died
	case "inactive":
	case "failed", "maintenance":
		s.Failed = true
	case "activating":
		s.Pending, s.Failed = true, strings.HasPrefix(p.Sub, "auto-restart")
	case "deactivating": // after the end of the main process, systemd may wait for the others for ever
		s.Pending, s.Failed = true, bad || p.MainExit > p.MainStart
	default:
		s.Pending = true
	}
	if p.Job != 0 && !s.Running && p.Active != "reloading" { // a restart is under way, or waits for another unit
		s.Pending, s.Failed = true, false
	}
	return s
}

// show asks for the unit's properties, and for a service also for its own. The request loads the unit, as systemctl
// show does.
func (d *Driver) show(ctx context.Context) (*sdbus.Conn, unitProps, error) {
	return showUnit(ctx, d.unit)
}

// showUnit repeats a request that systemd drops when it re-executes itself.
func showUnit(ctx context.Context, unit string) (s *sdbus.Conn, p unitProps, err error) {
	err = Insist(ctx, func() error {
		s, p, err = showOnce(ctx, unit)
		return err
	})
	return s, p, err
}

func showOnce(ctx context.Context, unit string) (*sdbus.Conn, unitProps, error) {
	s, err := Connect(ctx)
	if err != nil {
		return nil, unitProps{}, err
	}
	u, err := s.GetUnitPropertiesContext(ctx, unit)
	if err != nil {
		return nil, unitProps{}, fmt.Errorf("asking for unit %s: %w", unit, err)
	}
	var service map[string]any
	if strings.HasSuffix(unit, ".service") {
		if service, err = s.GetUnitTypePropertiesContext(ctx, unit, "Service"); err != nil {
			return nil, unitProps{}, fmt.Errorf("asking for unit %s: %w", unit, err)
		}
	}
	return s, parseProps(u, service), nil
}
