package sessions

import "hacluster/internal/base/proc"

func inspectReceiver(port uint16) (r receiver, err error) {
	listeners, err := proc.Listeners()
	if err != nil {
		return r, err
	}
	for _, l := range listeners {
		if l.Address.Port() == port {
			r.address = l.Address.Addr()
		}
	}
	r.isConnected, err = proc.HasConnection(port)
	return r, err
}
