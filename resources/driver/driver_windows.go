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

// Unsuited returns why this system cannot run resources of a type as a user; empty: it can.
func Unsuited(k resources.Kind, user string) string {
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
	resources.KindTomcat: tomcat.On(func(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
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

// Absent reports whether Windows has no such service. If so, it names those that it has.
func Absent(_ context.Context, name string) (absent bool, others []string, err error) {
	return winsvc.Absent(serviceOf(name))
}

// Runs reports that a service is running or starting, or that it is stopping; neither if Windows does not respond.
func Runs(_ context.Context, name string) (runs, stops bool) { return winsvc.Runs(serviceOf(name)) }

// Pulls is for systemd only.
func Pulls(context.Context, string) []string { return nil }

// Delegation applies to systemd units only.
func Delegation(context.Context, string) (cause, remedy string) { return "", "" }

// Hollow is for units that only stand for others, which Windows does not have.
func Hollow(context.Context, string) string { return "" }

// UnmanageAll restores the settings of all services that the cluster has taken over, and returns their names.
func UnmanageAll() ([]string, error) { return winsvc.GiveBackAll() }

// Refused is for agents, which Windows does not have.
func Refused(context.Context, resources.Spec, *slog.Logger) string { return "" }

func unitWords(context.Context, string) string { return "" }
