package protect

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"slices"
	"strings"

	"golang.org/x/sys/windows"

	"hacluster/internal/app/tomcatlint"
	"hacluster/internal/base/netutil"
	"hacluster/resources"
	"hacluster/resources/winsvc"
)

// systemPID is the process that holds the ports of HTTP.sys, through which IIS and many .NET services listen.
const systemPID = 4

// Inspect describes Windows services that run on this machine. It does not search for other web servers. users is the URL
// that users open, or nil. Its error is a *UnitError.
func Inspect(_ context.Context, units []string, users *url.URL) (m Machine, _ error) {
	sockets, err := netutil.ListTCPSockets()
	if err != nil {
		return m, &UnitError{Unit: units[0], Err: err}
	}
	m.Networks = listNetworks()
	unitsByPID := map[int]string{}
	for _, unit := range units {
		s, pids, err := inspectService(unit, sockets)
		if err != nil {
			return m, &UnitError{Unit: unit, Err: err}
		}
		m.Services = append(m.Services, s)
		for _, pid := range pids {
			unitsByPID[pid] = unit
		}
	}
	m.Connections = func() []Connection {
		current, _ := netutil.ListTCPSockets() // The same call has succeeded above.
		return listConnections(current, unitsByPID)
	}
	if users != nil {
		assignSystemPort(m.Services, sockets, portOf(users))
	}
	return m, nil
}

func inspectService(unit string, sockets []netutil.TCPSocket) (s Service, pids []int, _ error) {
	programs, err := winsvc.ListProcesses(unit)
	if errors.Is(err, windows.ERROR_SERVICE_DOES_NOT_EXIST) {
		return s, nil, ErrNotInstalled
	}
	if err != nil {
		return s, nil, fmt.Errorf("listing its processes: %w", err)
	}
	if isRunning, _ := winsvc.ServiceActivity(unit); !isRunning {
		return s, nil, ErrNotRunning
	}

	pids = slices.Sorted(maps.Keys(programs))
	s = Service{Unit: unit, Kind: resources.KindWindowsService, Listeners: sortListeners(netutil.ListenersOf(sockets, pids))}
	for _, pid := range pids {
		name := strings.TrimSuffix(strings.ToLower(programs[pid]), ".exe")
		s.IsProxy = s.IsProxy || slices.Contains(proxyPrograms, name)
		if name == "java" || name == "javaw" { // The rest of the command line is unknown.
			s.JavaOptions = append(s.JavaOptions, name)
		}
	}
	err = s.readTomcat(tomcatlint.Service{Unit: unit, PIDs: pids})
	return s, pids, err
}

// assignSystemPort assumes that the users' port belongs to the last service without a port, if HTTP.sys holds it. The TCP
// table does not show which service is behind HTTP.sys.
func assignSystemPort(services []Service, sockets []netutil.TCPSocket, port int) {
	listeners := slices.DeleteFunc(netutil.ListenersOf(sockets, []int{systemPID}), func(l netip.AddrPort) bool {
		return int(l.Port()) != port
	})
	for i, s := range slices.Backward(services) {
		if len(listeners) > 0 && len(s.Listeners) == 0 && !anyListensOn(services, port) {
			services[i].Listeners, services[i].IsProxy = listeners, len(services) > 1
		}
	}
}

// listConnections implements Machine.Connections.
func listConnections(sockets []netutil.TCPSocket, unitsByPID map[int]string) (all []Connection) {
	owners := map[[2]netip.AddrPort]int{}
	for _, s := range sockets {
		owners[[2]netip.AddrPort{s.Local, s.Remote}] = s.PID
	}
	for _, s := range sockets {
		// On Windows, a JVM connects to itself where it would use a pipe on Linux.
		isPipe := s.PID != 0 && owners[[2]netip.AddrPort{s.Remote, s.Local}] == s.PID
		if s.State != netutil.TCPListen && s.Remote.Port() != 0 && !isPipe {
			all = append(all, Connection{Local: s.Local, Remote: s.Remote, Unit: unitsByPID[s.PID]})
		}
	}
	return all
}
