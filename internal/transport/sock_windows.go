package transport

import (
	"errors"
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/windows"
)

// errReset: the other end has closed the connection, and does not read what was sent.
const errReset = windows.WSAECONNRESET

// errPortTaken is the system's answer to a second listener.
const errPortTaken = windows.WSAEADDRINUSE

// tcpMaxRT is TCP_MAXRT of ws2ipdef.h: seconds of retransmission after which a connection is dead.
const tcpMaxRT = 5

// setUserTimeout bounds how long sent data may stay without acknowledgement, in whole seconds rounded up. The error
// wraps errors.ErrUnsupported where the system does not know the option.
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

// dialControl does nothing: Windows finds out itself which packets get through.
func dialControl(string, string, syscall.RawConn) error { return nil }

// listenControl does nothing: Windows cannot bind an address that is not there.
func listenControl(string, string, syscall.RawConn) error { return nil }
