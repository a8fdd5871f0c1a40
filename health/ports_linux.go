package health

import (
	"fmt"
	"slices"
	"time"

	"hacluster/internal/base/proc"
)

// portKeepers are programs that hold the listening sockets of unrelated services.
var portKeepers = []string{"systemd", "dockerd"}

// portOwners finds the processes behind listening ports. A search reads the descriptors of every process, so its result is
// kept for a minute unless the sockets change.
type portOwners struct {
	sockets []string
	isSame  bool
	expiry  time.Time
}

// haveSameProcess reports whether one process holds all sockets that listen on two ports. One socket is not enough, because
// a service can listen on the port of another program at a different address.
func (o *portOwners) haveSameProcess(a, b int) bool {
	listeners, err := proc.Listeners()
	onA, onB := socketsOnPort(listeners, a), socketsOnPort(listeners, b)
	if err != nil || len(onA) == 0 || len(onB) == 0 {
		return false
	}
	sockets := slices.Concat(onA, onB)
	if slices.Equal(sockets, o.sockets) && time.Now().Before(o.expiry) {
		return o.isSame
	}

	processes, _ := proc.List() // After an error, nothing shows that the ports belong together.
	o.sockets, o.expiry = sockets, time.Now().Add(time.Minute)
	o.isSame = slices.ContainsFunc(processes, func(p proc.Stat) bool {
		open := proc.OpenFiles(p.PID)
		lacksSocket := slices.ContainsFunc(sockets, func(socket string) bool { return !slices.Contains(open, socket) })
		return !lacksSocket && !slices.Contains(portKeepers, p.Name)
	})
	return o.isSame
}

// socketsOnPort returns the listeners of a port, as proc.OpenFiles names them.
func socketsOnPort(listeners []proc.Listener, port int) (sockets []string) {
	for _, l := range listeners {
		if int(l.Address.Port()) == port {
			sockets = append(sockets, fmt.Sprintf("socket:[%d]", l.Inode))
		}
	}
	return sockets
}
