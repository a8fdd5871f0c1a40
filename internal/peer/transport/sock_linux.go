package transport

import (
	"fmt"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// errReset means that the peer closed the connection without reading all data.
const errReset = unix.ECONNRESET

// errPortTaken means that another socket is listening on the port.
const errPortTaken = unix.EADDRINUSE

// setUserTimeout limits how long sent data may stay unacknowledged before the connection fails (tcp(7),
// TCP_USER_TIMEOUT). The kernel's default is about 15 minutes.
func setUserTimeout(c syscall.RawConn, d time.Duration) error {
	var err error
	if cerr := c.Control(func(fd uintptr) {
		err = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(d.Milliseconds()))
	}); cerr != nil {
		err = cerr
	}
	if err != nil {
		return fmt.Errorf("setting TCP_USER_TIMEOUT: %w", err)
	}
	return nil
}

// maxSegment is the TCP payload that fits the minimum IPv6 MTU (RFC 8200, section 5). If a tunnel or switch
// silently dropped larger packets, heartbeats would get through while longer messages would not.
const maxSegment = 1280 - 40 - 20

// dialControl limits the segment size in both directions (tcp(7), TCP_MAXSEG). It ignores a failure, because
// most networks do not need the limit.
func dialControl(_, _ string, c syscall.RawConn) error {
	return c.Control(func(fd uintptr) { _ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, unix.TCP_MAXSEG, maxSegment) })
}

// listenControl limits the segment size of accepted connections. It also allows binding an address that is
// not assigned yet (ip(7), IP_FREEBIND), so that a late or flapping network neither prevents startup nor
// requires a restart.
func listenControl(network, _ string, c syscall.RawConn) error {
	if err := dialControl(network, "", c); err != nil {
		return err
	}
	return c.Control(func(fd uintptr) {
		// If the option cannot be set, bind reports the missing address.
		if network == "tcp6" {
			_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IPV6, unix.IPV6_FREEBIND, 1)
			return
		}
		_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_IP, unix.IP_FREEBIND, 1)
	})
}
