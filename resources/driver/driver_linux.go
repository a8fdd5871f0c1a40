package driver

import (
	"context"

	"hacluster/resources"
	"hacluster/resources/systemd"
	"hacluster/resources/tomcat"
)

// UnsupportedReason returns why this system cannot run resources of a type as a user; empty: it can.
func UnsupportedReason(k resources.Kind, _ string) string {
	if k == resources.KindWindowsService {
		return `the type windows-service is for Windows: use type = "systemd"`
	}
	if k == resources.KindOCF && !systemd.Booted() {
		return "the type ocf needs systemd, which does not run there"
	}
	return ""
}

// drivers creates the driver of each type.
var drivers = map[resources.Kind]resources.NewDriver{
	resources.KindSystemd: systemd.New,
	resources.KindTomcat:  tomcat.Wrap(systemd.New),
	resources.KindShared:  On(systemd.New),
	resources.KindProcess: newProcess,
	resources.KindScript:  newScript,
	resources.KindOCF:     newOCF,
}

// UnitState asks systemd for ActiveState, SubState and LoadState of a unit.
func UnitState(ctx context.Context, unit string) (active, sub, load string, err error) {
	return systemd.UnitState(ctx, unit)
}

// IsUnitMissing reports whether systemd has no such unit. If so, it names those of the same type that it has.
func IsUnitMissing(ctx context.Context, unit string) (absent bool, others []string, err error) {
	return systemd.IsUnitMissing(ctx, unit)
}

// UnitActivity reports that a unit is active or activating, or that it is stopping; neither if systemd does not respond.
func UnitActivity(ctx context.Context, unit string) (runs, stops bool) {
	return systemd.UnitActivity(ctx, unit)
}

// UnitDependencies lists the units that systemd starts along with one.
func UnitDependencies(ctx context.Context, unit string) []string {
	return systemd.UnitDependencies(ctx, unit)
}

// Delegation returns why a unit cannot run an exclusive service, and what to do. Both are empty if no reason is known.
func Delegation(ctx context.Context, unit string) (cause, remedy string) {
	return systemd.Delegation(ctx, unit)
}

// UnmanageableReason says why a unit is no service that the cluster could watch and stop; empty: no reason is known.
func UnmanageableReason(ctx context.Context, unit string) string {
	return systemd.UnmanageableReason(ctx, unit)
}

func unitWords(ctx context.Context, unit string) string { return systemd.LastLines(ctx, unit) }
