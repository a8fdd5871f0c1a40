package driver

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/windows"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
	"hacluster/resources/tomcat"
	"hacluster/resources/winsvc"
)

// UnsupportedReason returns why this node cannot run a resource of the given kind and user, or "" if it can.
func UnsupportedReason(k resources.Kind, user string) string {
	if _, ok := drivers[k]; !ok && k != resources.KindAddress {
		return fmt.Sprintf(`type %s is only available on Linux; use type = "windows-service"`, k)
	}
	if _, _, err := attributesForUser(user); err != nil {
		return err.Error()
	}
	return ""
}

// drivers maps each resource type that this platform supports to the constructor of its driver.
var drivers = map[resources.Kind]resources.NewDriver{
	resources.KindWindowsService: winsvc.New,
	resources.KindTomcat: tomcat.Wrap(func(s resources.Spec, log *slog.Logger) (resources.Driver, error) {
		s.Unit = serviceName(s.Unit)
		return winsvc.New(s, log)
	}),
	resources.KindMonitor: newMonitorDriver,
	resources.KindProcess: newProcessDriver,
	resources.KindScript:  newScriptDriver,
}

// serviceName removes the suffix that a unit name has when the resource can also run on Linux nodes.
func serviceName(unit string) string { return strings.TrimSuffix(unit, ".service") }

// UnitState returns an error that wraps errors.ErrUnsupported, because Windows has no systemd.
func UnitState(context.Context, string) (active, sub, load string, err error) {
	return "", "", "", fmt.Errorf("querying a systemd unit: %w", errors.ErrUnsupported)
}

// IsUnitMissing reports whether a service is not installed. If so, it also returns the installed services.
func IsUnitMissing(_ context.Context, name string) (missing bool, installed []string, err error) {
	return winsvc.IsServiceMissing(serviceName(name))
}

// UnitActivity reports whether a service is running (including starting) or stopping. Both are false if the
// query fails.
func UnitActivity(_ context.Context, name string) (running, stopping bool) {
	return winsvc.ServiceActivity(serviceName(name))
}

// UnitDependencies returns nil, because it applies to systemd units only.
func UnitDependencies(context.Context, string) []string { return nil }

// Delegation applies to systemd units only.
func Delegation(context.Context, resources.Spec) (cause, remedy string) { return "", "" }

// UnmanageableReason returns "", because it applies to systemd units only.
func UnmanageableReason(context.Context, string) string { return "" }

// DisableUnit returns errors.ErrUnsupported, because it applies to systemd units only.
func DisableUnit(context.Context, string) error { return errors.ErrUnsupported }

// UnmanageAll restores the settings of all services that the cluster has taken over, and returns their names.
func UnmanageAll() ([]string, error) { return winsvc.UnmanageAll() }

// ValidateOCFParams returns "", because OCF agents do not run on Windows.
func ValidateOCFParams(context.Context, resources.Spec, *slog.Logger) string { return "" }

func unitLogTail(context.Context, string, time.Time) string { return "" }

// TomcatSessions returns where a resource of type tomcat keeps its login sessions. It need not run.
func TomcatSessions(ctx context.Context, s resources.Spec) (tomcat.Sessions, error) {
	in, err := DescribeInstallation(ctx, s)
	if err != nil || in.Kind != installation.Tomcat {
		return tomcat.Sessions{}, err
	}
	in.User.Name, err = winsvc.ReadAccount(serviceName(s.Unit))
	return tomcat.FindSessions(in), err
}

// ConfiguredUser returns the zero User, because files are not opened as the service's user on Windows.
func ConfiguredUser(context.Context, resources.Spec) (servicefs.User, error) {
	return servicefs.User{}, nil
}

// HasOneshot returns false, because only systemd has such services.
func HasOneshot(context.Context, []string) (bool, error) { return false, nil }

// Processes returns the processes of a Windows service, and nothing for other resources.
func Processes(_ context.Context, s resources.Spec) ([]int, error) {
	if s.Unit == "" {
		return nil, nil
	}
	programs, err := winsvc.ListProcesses(serviceName(s.Unit))
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return nil, nil
	}
	return slices.Sorted(maps.Keys(programs)), err
}

// DescribeInstallation returns the installation of a resource, which need not run. The result is zero if the resource is
// not a Tomcat service, or if its directory is unknown.
func DescribeInstallation(_ context.Context, s resources.Spec) (installation.Installation, error) {
	if s.Unit == "" {
		return installation.Installation{}, nil
	}
	return installation.DescribeService(serviceName(s.Unit), s)
}

// ListSettingsFiles returns nothing, because only Tomcat's files are known on Windows.
func ListSettingsFiles(resources.StartCheck, resources.Spec) []string { return nil }

// UnitPIDFile returns "", because a Windows service has no PID file.
func UnitPIDFile(context.Context, resources.Spec) (string, error) { return "", nil }
