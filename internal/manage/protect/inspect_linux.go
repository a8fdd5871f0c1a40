package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"net/url"
	"os/exec"
	"path"
	"slices"
	"strings"

	"github.com/prometheus/procfs"

	"hacluster/internal/app/appdata"
	"hacluster/internal/app/installation"
	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/text"
	"hacluster/resources"
)

// Inspect describes systemd services that run on this machine. It needs root to read the sockets and files of their
// processes. Its error is a *UnitError, which wraps errors.ErrUnsupported on a machine without systemd.
func Inspect(ctx context.Context, units []string, _ *url.URL) (Machine, error) {
	m := Machine{SearchData: appdata.Search, ListSettings: listSettingsFiles, Networks: listNetworks()}
	processes := map[string]procfs.Procs{}
	for i, unit := range slices.Concat(units, proxyUnits()) {
		s, own, err := inspectUnit(ctx, unit)
		_, isKnown := processes[s.Unit]
		isNamed := i < len(units)
		switch {
		case errors.Is(err, ErrNotInstalled) && isNamed:
			installed, _ := exec.CommandContext(ctx, "systemctl", "list-unit-files", "--type=service", "--no-legend").Output()
			return m, &UnitError{Unit: s.Unit, Err: err, Similar: findSimilarUnit(unit, string(installed))}
		case err != nil && isNamed:
			return m, &UnitError{Unit: s.Unit, Err: err}
		case err != nil, isKnown:
			continue
		case isNamed:
			m.Services = append(m.Services, s)
		case len(s.Listeners) > 0:
			m.Proxies = append(m.Proxies, s)
		}
		processes[s.Unit] = own
	}
	m.Connections = func() []Connection { return listConnections(processes) }

	for _, command := range [][]string{{"iptables-save", "-t", "nat"}, {"nft", "-nn", "list", "ruleset"}} {
		out, _ := exec.CommandContext(ctx, command[0], command[1:]...).Output() // The program may not be installed.
		m.PortRules = append(m.PortRules, parsePortRules(string(out))...)
	}
	return m, nil
}

// findSimilarUnit returns the service in the output of `systemctl list-unit-files` that a user probably means, or "".
func findSimilarUnit(unit, installed string) string {
	var names []string
	for word := range strings.FieldsSeq(installed) {
		if name, isService := strings.CutSuffix(word, ".service"); isService && !strings.HasSuffix(name, "@") {
			names = append(names, name)
		}
	}
	return text.ClosestMatch(strings.TrimSuffix(unit, ".service"), names)
}

func inspectUnit(ctx context.Context, unit string) (Service, procfs.Procs, error) {
	properties, err := showUnit(ctx, unit)
	s := Service{Unit: cmp.Or(properties["Id"], unit), Kind: resources.KindSystemd}
	switch {
	case err != nil:
		return s, nil, err
	case properties["LoadState"] == "not-found":
		return s, nil, ErrNotInstalled
	case properties["ActiveState"] != "active":
		return s, nil, fmt.Errorf("%w: systemd reports it as %s", ErrNotRunning, properties["ActiveState"])
	}

	processes, err := processesIn(properties["ControlGroup"])
	if err != nil {
		return s, nil, fmt.Errorf("listing its processes: %w", err)
	}
	if s.Listeners, err = listenersOf(processes); err != nil {
		return s, nil, fmt.Errorf("listing its ports: %w", err)
	}
	service := tomcatlint.Service{User: properties["User"]}
	for _, p := range processes {
		service.PIDs = append(service.PIDs, p.PID)
		s.JavaOptions = append(s.JavaOptions, javaOptions(p)...)
	}
	s.Processes = appdata.Service{User: service.User, PIDs: service.PIDs, PIDFile: properties["PIDFile"]}
	s.IsProxy = slices.ContainsFunc(processes, isProxy)
	var command []string
	for _, command = range parseCommands(properties["ExecStart"]) {
		s.Delegate = cmp.Or(s.Delegate, resources.DelegatingCommand(command))
	}
	s.Installation = describeInstallation(command, properties, processes)
	service.UnawaitedStop = s.Installation.UnawaitedStop
	s.SettingsDirs = findSettingsDirs(ctx, s, processes)

	if err := s.readTomcat(service); err != nil {
		return s, nil, err
	}
	return s, processes, nil
}

// parseCommands returns the words of each command in a property such as ExecStart. systemctl does not quote arguments.
func parseCommands(property string) (commands [][]string) {
	for _, entry := range strings.Split(property, " ; argv[]=")[1:] {
		command, _, _ := strings.Cut(entry, " ; ignore_errors=")
		commands = append(commands, strings.Fields(command))
	}
	return commands
}

// describeInstallation returns what the agent will find for a unit. The variables come from the running service.
func describeInstallation(command []string, properties map[string]string, processes procfs.Procs) installation.Installation {
	start := resources.StartCheck{Command: command, Env: map[string]string{},
		Dir: strings.TrimLeft(properties["WorkingDirectory"], "!-"), User: servicefs.User{Name: properties["User"]}}
	if stops := parseCommands(properties["ExecStop"]); len(stops) > 0 {
		start.Stop = stops[len(stops)-1]
	}
	if len(processes) > 0 {
		variables, _ := processes[0].Environ() // The process may have exited.
		for _, variable := range variables {
			name, value, _ := strings.Cut(variable, "=")
			start.Env[name] = value
		}
	}
	return installation.Describe(start, resources.Spec{Unit: properties["Id"]})
}

// javaOptions returns the command line of a JVM with the options from its environment, or nil for another process.
func javaOptions(p procfs.Proc) []string {
	if name, _ := p.Comm(); name != "java" && name != "jsvc" {
		return nil
	}
	options, _ := p.CmdLine() // The process may have exited.
	variables, _ := p.Environ()
	for _, variable := range variables {
		if name, value, _ := strings.Cut(variable, "="); strings.Contains(name, "JAVA_") && strings.HasSuffix(name, "_OPTIONS") {
			options = append(options, strings.Fields(value)...)
		}
	}
	return options
}

func isProxy(p procfs.Proc) bool {
	name, _ := p.Comm() // The process may have exited.
	return slices.Contains(proxyPrograms, name)
}

// proxyUnits returns the system services that run Apache, nginx or HAProxy. Any user can give a process such a name,
// for example in cron.service, so only the processes of root count.
func proxyUnits() (units []string) {
	all, _ := procfs.AllProcs() // inspectUnit reports this error.
	for _, p := range all {
		if !isProxy(p) {
			continue
		}
		if status, err := p.NewStatus(); err != nil || status.UIDs[0] != 0 {
			continue
		}
		cgroups, _ := p.Cgroups()
		for _, c := range cgroups {
			if unit := path.Base(c.Path); strings.HasSuffix(unit, ".service") && !slices.Contains(units, unit) {
				units = append(units, unit)
			}
		}
	}
	return units
}

// showUnit returns the properties of a unit that Inspect needs.
func showUnit(ctx context.Context, unit string) (map[string]string, error) {
	out, err := exec.CommandContext(ctx, "systemctl", "show", "--property=Id,LoadState,ActiveState,ControlGroup,User",
		"--property=ExecStart,ExecStop,WorkingDirectory,PIDFile", "--", unit).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, errors.ErrUnsupported
	}
	if err != nil {
		return nil, fmt.Errorf("running systemctl show %s: %w: %s", unit, err, strings.TrimSpace(string(out)))
	}
	properties := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[name] += value // Each command of ExecStart has its own line.
	}
	return properties, nil
}

// processesIn returns the processes in a cgroup and its children. A unit without processes has no cgroup.
func processesIn(cgroup string) (procfs.Procs, error) {
	if cgroup == "" {
		return nil, nil
	}
	all, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	return slices.DeleteFunc(all, func(p procfs.Proc) bool {
		cgroups, _ := p.Cgroups() // The process may have exited.
		return !slices.ContainsFunc(cgroups, func(c procfs.Cgroup) bool { return strings.HasPrefix(c.Path+"/", cgroup+"/") })
	}), nil
}

// listenersOf returns the TCP sockets on which the processes listen in this network namespace, sorted by port.
func listenersOf(processes procfs.Procs) ([]netip.AddrPort, error) {
	var pids []int
	for _, p := range processes {
		// OpenFiles ignores links that it may not read, which would hide a lack of privileges.
		if _, err := p.Executable(); errors.Is(err, fs.ErrPermission) {
			return nil, err
		}
		pids = append(pids, p.PID)
	}

	found, err := proc.ListenersOf(pids...)
	return sortListeners(found), err
}

// listConnections implements Machine.Connections, given the processes of each unit.
func listConnections(processes map[string]procfs.Procs) (all []Connection) {
	units := map[string]string{}
	for unit, own := range processes {
		for _, p := range own {
			for _, file := range proc.OpenFiles(p.PID) {
				units[file] = unit
			}
		}
	}

	system, err := procfs.NewDefaultFS()
	if err != nil {
		return nil
	}
	//lint:ignore SA1019 The files in /proc are sufficient for a few queries, and the suggested library is much larger.
	sockets, _ := system.NetTCP() // listenersOf has read the same file.
	//lint:ignore SA1019 See above.
	sockets6, _ := system.NetTCP6() // IPv6 may be disabled.
	for _, s := range append(sockets, sockets6...) {
		local, _ := netip.AddrFromSlice(s.LocalAddr)
		remote, _ := netip.AddrFromSlice(s.RemAddr)
		if s.RemPort != 0 {
			all = append(all, Connection{Unit: units[proc.SocketName(s.Inode)],
				Local:  netip.AddrPortFrom(local.Unmap(), uint16(s.LocalPort)),
				Remote: netip.AddrPortFrom(remote.Unmap(), uint16(s.RemPort))})
		}
	}
	return all
}
