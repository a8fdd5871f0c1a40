package hold

import (
	"errors"
	"net"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// Package net cannot bind a socket now and connect it later, or never. The holder also keeps waiting connections as bare
// descriptors, which need no memory of their own and can be checked in one system call.

// bindSocket returns a non-blocking TCP socket that is bound to a free port of an address. prepare runs before that.
func bindSocket(a netip.Addr, prepare func(fd int) error) (fd int, port uint16, err error) {
	domain := unix.AF_INET6
	if a.Is4() {
		domain = unix.AF_INET
	}
	fd, err = unix.Socket(domain, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return -1, 0, err
	}
	if prepare != nil {
		err = prepare(fd)
	}
	if err == nil {
		err = unix.Bind(fd, toSockaddr(netip.AddrPortFrom(a, 0)))
	}
	if err != nil {
		unix.Close(fd)
		return -1, 0, err
	}
	return fd, localAddr(fd).Port(), nil
}

// listenTransparently returns a listener for the tproxy rule.
func listenTransparently(loopback netip.Addr) (*os.File, error) {
	fd, _, err := bindSocket(loopback, func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_IP, unix.IP_TRANSPARENT, 1) })
	if err != nil {
		return nil, err
	}

	// Each accepted connection occupies the service's port. Unless it inherits SO_REUSEADDR, the service cannot bind.
	err = errors.Join(unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1), unix.Listen(fd, maxWaiting))
	if err != nil {
		unix.Close(fd)
		return nil, err
	}
	return os.NewFile(uintptr(fd), "listener"), nil
}

// reserveClosedPort returns a socket that keeps other programs from listening on its port, on any address.
func reserveClosedPort() (*os.File, error) {
	fd, _, err := bindSocket(netip.IPv6Unspecified(), func(fd int) error { return unix.SetsockoptInt(fd, unix.SOL_IPV6, unix.IPV6_V6ONLY, 0) })
	if errors.Is(err, unix.EAFNOSUPPORT) {
		fd, _, err = bindSocket(netip.IPv4Unspecified(), nil)
	}
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), "closed port"), nil
}

// beginConnect sends the SYN before it returns, so the kernel has translated the connection by then.
func beginConnect(fd int, to netip.AddrPort) error {
	if err := unix.Connect(fd, toSockaddr(to)); !errors.Is(err, unix.EINPROGRESS) {
		return err
	}
	return nil
}

// toConn replaces a descriptor with a connection. It closes the descriptor even after an error.
func toConn(fd int) (*net.TCPConn, error) {
	file := os.NewFile(uintptr(fd), "connection")
	defer file.Close()
	c, err := net.FileConn(file)
	if err != nil {
		return nil, err
	}
	return c.(*net.TCPConn), nil
}

// resetSocket closes a connection with an RST segment.
func resetSocket(fd int) {
	_ = unix.SetsockoptLinger(fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1}) // At worst the client gets a FIN.
	unix.Close(fd)
}

// localAddr returns the zero value if fd is no IP socket.
func localAddr(fd int) netip.AddrPort {
	sa, _ := unix.Getsockname(fd)
	return fromSockaddr(sa)
}

func fromSockaddr(sa unix.Sockaddr) netip.AddrPort {
	switch sa := sa.(type) {
	case *unix.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(sa.Addr), uint16(sa.Port))
	case *unix.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(sa.Addr), uint16(sa.Port))
	}
	return netip.AddrPort{}
}

func toSockaddr(a netip.AddrPort) unix.Sockaddr {
	if a.Addr().Is4() {
		return &unix.SockaddrInet4{Addr: a.Addr().As4(), Port: int(a.Port())}
	}
	return &unix.SockaddrInet6{Addr: a.Addr().As16(), Port: int(a.Port())}
}
