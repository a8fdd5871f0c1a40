package transport

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// errReset means that the peer closed the connection without reading all data.
const errReset = windows.WSAECONNRESET

// errPortTaken means that another socket is listening on the port.
const errPortTaken = windows.WSAEADDRINUSE

// tcpMaxRT is TCP_MAXRT from ws2ipdef.h, the retransmission timeout in seconds.
const tcpMaxRT = 5

// setUserTimeout limits how long sent data may stay unacknowledged, rounded up to whole seconds. The error
// wraps errors.ErrUnsupported if the system lacks the option.
func setUserTimeout(c syscall.RawConn, d time.Duration) error {
	var err error
	if cerr := c.Control(func(fd uintptr) {
		secs := int((d + time.Second - 1) / time.Second)
		err = windows.SetsockoptInt(windows.Handle(fd), windows.IPPROTO_TCP, tcpMaxRT, secs)
	}); cerr != nil {
		err = cerr
	}
	if errors.Is(err, windows.WSAENOPROTOOPT) {
		err = errors.ErrUnsupported
	}
	if err != nil {
		return fmt.Errorf("setting TCP_MAXRT: %w", err)
	}
	return nil
}

// dialControl does nothing, because Windows detects MTU black holes itself.
func dialControl(string, string, syscall.RawConn) error { return nil }

// listenControl does nothing, because Windows cannot bind an unassigned address.
func listenControl(string, string, syscall.RawConn) error { return nil }
