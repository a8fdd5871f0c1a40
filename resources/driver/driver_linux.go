package driver

import (
	"context"
	"time"

	"hacluster/resources"
	"hacluster/resources/systemd"
	"hacluster/resources/tomcat"
)

// UnsupportedReason returns why this node cannot run a resource of the given kind and user, or "" if it can.
func UnsupportedReason(k resources.Kind, _ string) string {
	if k == resources.KindWindowsService {
		return `type windows-service is only available on Windows; use type = "systemd"`
	}
	if k == resources.KindOCF && !systemd.Booted() {
		return "resources of type ocf require systemd, which is not running on that node"
	}
	return ""
}

// drivers maps each resource type that this platform supports to the constructor of its driver.
var drivers = map[resources.Kind]resources.NewDriver{
	resources.KindSystemd: systemd.New,
	resources.KindTomcat:  tomcat.Wrap(systemd.New),
	resources.KindShared:  wrapShared(systemd.New),
	resources.KindMonitor: newMonitorDriver,
	resources.KindProcess: newProcessDriver,
	resources.KindScript:  newScriptDriver,
	resources.KindOCF:     newOCFDriver,
}

// UnitState returns the ActiveState, SubState and LoadState properties of a unit.
func UnitState(ctx context.Context, unit string) (active, sub, load string, err error) {
	return systemd.UnitState(ctx, unit)
}

// IsUnitMissing reports whether a unit is not installed. If so, it also returns the installed units of the
// same type.
func IsUnitMissing(ctx context.Context, unit string) (missing bool, installed []string, err error) {
	return systemd.IsUnitMissing(ctx, unit)
}

// UnitActivity reports whether a unit is running (including starting) or stopping. Both are false if systemd
// does not respond.
func UnitActivity(ctx context.Context, unit string) (running, stopping bool) {
	return systemd.UnitActivity(ctx, unit)
}

// UnitDependencies lists the units that systemd starts together with unit.
func UnitDependencies(ctx context.Context, unit string) []string {
	return systemd.UnitDependencies(ctx, unit)
}

// Delegation returns why the unit of a resource cannot run an exclusive service, and what to do. Both are empty if no
// reason is known.
func Delegation(ctx context.Context, s resources.Spec) (cause, remedy string) {
	return systemd.Delegation(ctx, s)
}

// UnmanageableReason returns why the cluster could not monitor or stop a unit, or "" if no reason is known.
func UnmanageableReason(ctx context.Context, unit string) string {
	return systemd.UnmanageableReason(ctx, unit)
}

// DisableUnit disables the start of a unit at boot. The unit keeps running.
func DisableUnit(ctx context.Context, unit string) error { return systemd.Disable(ctx, unit) }

func unitLogTail(ctx context.Context, unit string, since time.Time) string {
	return systemd.JournalTail(ctx, unit, since)
}
