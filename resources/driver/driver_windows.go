package driver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"

	"hacluster/resources"
	"hacluster/resources/tomcat"
	"hacluster/resources/winsvc"
)

// UnsupportedReason returns why this system cannot run resources of a type as a user; empty: it can.
func UnsupportedReason(k resources.Kind, user string) string {
	if _, ok := drivers[k]; !ok && k != resources.KindAddress {
		return fmt.Sprintf(`the type %s is for Linux: use type = "windows-service"`, k)
	}
	if _, _, err := Account(user); err != nil {
		return err.Error()
	}
	return ""
}

// drivers creates the driver of each type.
var drivers = map[resources.Kind]resources.NewDriver{
	resources.KindWindowsService: winsvc.New,
	resources.KindTomcat: tomcat.Wrap(func(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
		s.Unit = serviceOf(s.Unit)
		return winsvc.New(s, log)
	}),
	resources.KindProcess: newProcess,
	resources.KindScript:  newScript,
}

// serviceOf is the service of a resource that may be on a node with systemd as well.
func serviceOf(unit string) string { return strings.TrimSuffix(unit, ".service") }

// UnitState is for systemd units only.
func UnitState(context.Context, string) (active, sub, load string, err error) {
	return "", "", "", fmt.Errorf("asking for a systemd unit: %w", errors.ErrUnsupported)
}

// IsUnitMissing reports whether Windows has no such service. If so, it names those that it has.
func IsUnitMissing(_ context.Context, name string) (absent bool, others []string, err error) {
	return winsvc.IsServiceMissing(serviceOf(name))
}

// UnitActivity reports that a service is running or starting, or that it is stopping; neither if Windows does not respond.
func UnitActivity(_ context.Context, name string) (runs, stops bool) {
	return winsvc.ServiceActivity(serviceOf(name))
}

// UnitDependencies is for systemd only.
func UnitDependencies(context.Context, string) []string { return nil }

// Delegation applies to systemd units only.
func Delegation(context.Context, string) (cause, remedy string) { return "", "" }

// UnmanageableReason is for units that only stand for others, which Windows does not have.
func UnmanageableReason(context.Context, string) string { return "" }

// UnmanageAll restores the settings of all services that the cluster has taken over, and returns their names.
func UnmanageAll() ([]string, error) { return winsvc.UnmanageAll() }

// ValidateOCFParams is for agents, which Windows does not have.
func ValidateOCFParams(context.Context, resources.Spec, *slog.Logger) string { return "" }

func unitWords(context.Context, string) string { return "" }
