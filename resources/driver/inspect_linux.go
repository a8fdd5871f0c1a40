package driver

import (
	"context"
	"log/slog"
	"os"
	"slices"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
	"hacluster/resources/systemd"
	"hacluster/resources/tomcat"
)

// ConfiguredUser returns the account that cluster.toml or the unit file gives a resource.
func ConfiguredUser(ctx context.Context, s resources.Spec) (servicefs.User, error) {
	if s.Unit == "" {
		return servicefs.User{Name: s.User}, nil
	}
	state, err := queryUnit(ctx, s.Unit, s)
	return state.User(), err
}

// UnitPIDFile returns the PID file that the unit of a resource names, or "".
func UnitPIDFile(ctx context.Context, s resources.Spec) (string, error) {
	if s.Unit == "" {
		return "", nil
	}
	state, err := queryUnit(ctx, s.Unit, s)
	return state.PIDFile(), err
}

// HasOneshot reports whether one of the units only runs a command, which may mount a disk.
func HasOneshot(ctx context.Context, units []string) (bool, error) {
	for _, unit := range units {
		if state, err := queryUnit(ctx, unit, resources.Spec{}); err != nil || state.IsOneshot() {
			return err == nil, err
		}
	}
	return false, nil
}

func queryUnit(ctx context.Context, unit string, s resources.Spec) (systemd.State, error) {
	return systemd.ForUnit(resources.UnitName(unit), s, slog.New(slog.DiscardHandler)).State(ctx)
}

// Processes returns the PIDs of a resource. It omits processes of other users that only claim to belong to it.
func Processes(ctx context.Context, s resources.Spec) (pids []int, err error) {
	var found []proc.ID
	switch {
	case s.Unit != "":
		found, err = unitProcesses(ctx, s.Unit, s)
	case s.Kind == resources.KindOCF:
		found, err = unitProcesses(ctx, "had-"+ocfInstanceName(s).String()+".service", s)
	case s.Kind == resources.KindScript:
		found = markedProcesses(scriptMark(s).String(), s.User)
	case s.Kind == resources.KindProcess:
		text, _ := os.ReadFile((&pidFile{Dir: s.StateDir, Resource: s.Name}).path()) // A stopped program has no record.
		if record, err := parseRecord(text); err == nil {
			found = markedProcesses(record.Mark(), s.User)
		}
	}
	for _, p := range found {
		pids = append(pids, p.PID)
	}
	return pids, err
}

func unitProcesses(ctx context.Context, unit string, s resources.Spec) ([]proc.ID, error) {
	state, err := queryUnit(ctx, unit, s)
	if err != nil {
		return nil, err
	}
	return state.Processes()
}

// markedProcesses returns the processes with a mark. Any user can copy a mark, so the user or the cgroup must match too.
func markedProcesses(mark, user string) (found []proc.ID) {
	own := proc.ID{PID: os.Getpid()}.Cgroups()
	for _, p := range proc.FindMarked(mark) {
		inOwnCgroup := slices.Equal(p.Cgroups(), own)
		if inOwnCgroup || (&pidFile{User: user}).isTrusted(p) {
			found = append(found, p.ID)
		}
	}
	return found
}

// TomcatSessions returns where a resource of type tomcat keeps its login sessions. It need not run.
func TomcatSessions(ctx context.Context, s resources.Spec) (tomcat.Sessions, error) {
	in, err := DescribeInstallation(ctx, s)
	return tomcat.FindSessions(in), err
}

// DescribeInstallation returns the installation of a resource, which need not run. The result is zero if the resource is
// not a Tomcat, an Apache or an executable jar, or if its directory is unknown.
func DescribeInstallation(ctx context.Context, s resources.Spec) (installation.Installation, error) {
	if s.Unit == "" {
		start := resources.StartCheck{Command: s.Command, Env: s.Env, Dir: s.Dir, User: servicefs.User{Name: s.User}}
		return installation.Describe(start, s), nil
	}
	start, err := systemd.ForUnit(resources.UnitName(s.Unit), s, slog.New(slog.DiscardHandler)).CheckStart(ctx)
	if err != nil {
		return installation.Installation{}, err
	}
	return installation.Describe(start, s), nil
}

// ListSettingsFiles returns the configuration and the keys of an Apache or a jar, whose change may repair a failed start.
// The driver of a Tomcat lists such files itself.
func ListSettingsFiles(start resources.StartCheck, s resources.Spec) []string {
	if s.Kind == resources.KindTomcat {
		return nil
	}
	in := installation.Describe(start, s)
	return slices.Concat(in.ConfigSources, in.Paths)
}
