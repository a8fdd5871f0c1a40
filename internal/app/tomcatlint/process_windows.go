package tomcatlint

import (
	"math"
	"strings"
	"time"

	"golang.org/x/sys/windows/registry"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/netutil"
)

// findTomcats returns the Tomcats among the Windows services.
func findTomcats(services []Service) (all []process) {
	for _, s := range services {
		name := strings.TrimSuffix(s.Unit, ".service")
		settings, err := installation.ReadProcrun(name)
		if p := (process{options: settings.JVM.Options, dir: settings.JVM.Dir}); err == nil && p.base() != "" {
			all = append(all, p.withService(name, s.PIDs))
		}
	}
	return all
}

// withService adds the ports and the stop settings of a Windows service. pids is empty if the service is stopped.
func (p process) withService(name string, pids []int) process {
	if len(pids) > 0 {
		sockets, err := netutil.ListTCPSockets()
		p.listeners, p.listenersKnown = netutil.ListenersOf(sockets, pids), err == nil
	}

	key, err := registry.OpenKey(registry.LOCAL_MACHINE, installation.ProcrunKey(name)+`\Stop`,
		registry.QUERY_VALUE|registry.WOW64_32KEY)
	if err != nil {
		return p
	}
	defer key.Close()
	seconds, _, _ := key.GetIntegerValue("Timeout") // The value is optional.
	p.stops = Stops{Service: name, Timeout: time.Duration(min(seconds, math.MaxUint32)) * time.Second}
	return p
}
