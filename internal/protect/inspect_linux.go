package protect

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"os/exec"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"

	"hacluster/internal/tomcatlint"
)

// Inspect describes a systemd service that runs on this machine. It needs root to read the sockets and files of the
// service's processes. It returns errors.ErrUnsupported on a machine without systemd.
func Inspect(ctx context.Context, unit string) (Service, error) {
	properties, err := showUnit(ctx, unit)
	if err != nil {
		return Service{}, err
	}
	s := Service{Unit: cmp.Or(properties["Id"], unit)}
	if properties["LoadState"] == "not-found" {
		return s, ErrNotInstalled
	}
	if properties["ActiveState"] != "active" {
		return s, ErrNotRunning
	}
	processes, err := processesIn(properties["ControlGroup"])
	if err != nil {
		return s, fmt.Errorf("listing the processes of %s: %w", s.Unit, err)
	}
	if s.Listeners, err = listenersOf(processes); err != nil {
		return s, fmt.Errorf("listing the ports of %s: %w", s.Unit, err)
	}
	service := tomcatlint.Service{User: properties["User"]}
	for _, p := range processes {
		service.PIDs = append(service.PIDs, p.PID)
	}
	tomcat, isTomcat := tomcatlint.ReadTomcat(service)
	if !isTomcat {
		return s, nil
	}
	s.Tomcat = &tomcat
	s.WARs = tomcat.WARs
	isListening := func(c tomcatlint.Connector) bool { return s.IsListening(c.Port) }
	if len(s.Tomcat.Connectors) > 0 && !slices.ContainsFunc(s.Tomcat.Connectors, isListening) {
		return s, ErrNotListening
	}
	return s, nil
}

// showUnit returns the properties of a unit that Inspect needs.
func showUnit(ctx context.Context, unit string) (map[string]string, error) {
	out, err := exec.CommandContext(ctx, "systemctl", "show", "--property=Id,LoadState,ActiveState,ControlGroup,User", "--",
		unit).CombinedOutput()
	if errors.Is(err, exec.ErrNotFound) {
		return nil, errors.ErrUnsupported
	}
	if err != nil {
		return nil, fmt.Errorf("running systemctl show %s: %w: %s", unit, err, strings.TrimSpace(string(out)))
	}
	properties := map[string]string{}
	for line := range strings.Lines(string(out)) {
		name, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		properties[name] = value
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

// tcpListen is the state TCP_LISTEN in /proc/net/tcp (include/net/tcp_states.h).
const tcpListen = 10

// listenersOf returns the TCP sockets on which the processes listen in this network namespace, sorted by port.
func listenersOf(processes procfs.Procs) ([]netip.AddrPort, error) {
	descriptors := map[string]bool{}
	for _, p := range processes {
		// FileDescriptorTargets ignores links that it may not read, which would hide a lack of privileges.
		if _, err := p.Executable(); errors.Is(err, fs.ErrPermission) {
			return nil, err
		}
		targets, _ := p.FileDescriptorTargets() // The process may have exited.
		for _, target := range targets {
			descriptors[target] = true
		}
	}
	proc, err := procfs.NewDefaultFS()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 The files in /proc are sufficient for a single query, and the suggested library is much larger.
	sockets, err := proc.NetTCP()
	if err != nil {
		return nil, err
	}
	//lint:ignore SA1019 See above.
	sockets6, _ := proc.NetTCP6() // IPv6 may be disabled.
	found := map[netip.AddrPort]bool{}
	for _, socket := range append(sockets, sockets6...) {
		addr, ok := netip.AddrFromSlice(socket.LocalAddr)
		if ok && socket.St == tcpListen && descriptors["socket:["+strconv.FormatUint(socket.Inode, 10)+"]"] {
			found[netip.AddrPortFrom(addr.Unmap(), uint16(socket.LocalPort))] = true
		}
	}
	return slices.SortedFunc(maps.Keys(found), func(a, b netip.AddrPort) int {
		return cmp.Or(cmp.Compare(a.Port(), b.Port()), a.Compare(b))
	}), nil
}
