package sessions

import "hacluster/internal/base/netutil"

func inspectReceiver(port uint16) (r receiver, err error) {
	sockets, err := netutil.ListTCPSockets()
	for _, s := range sockets {
		switch {
		case s.State == netutil.TCPListen && s.Local.Port() == port:
			r.address = s.Local.Addr()
		case s.State == netutil.TCPEstablished && (s.Local.Port() == port || s.Remote.Port() == port):
			r.isConnected = true
		}
	}
	return r, err
}
