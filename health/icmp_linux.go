package health

import (
	"net"
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// Open opens an unprivileged echo socket (net.ipv4.ping_group_range) or else a raw one (CAP_NET_RAW). The socket
// is connected, so that the kernel drops packets of other hosts and reports ICMP errors.
func Open(to netip.Addr) (f *os.File, raw bool, err error) {
	family, proto, sa, err := sockaddr(to)
	if err != nil {
		return nil, false, err
	}
	const flags = unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|flags, proto)
	if err != nil {
		raw = true
		if fd, err = unix.Socket(family, unix.SOCK_RAW|flags, proto); err != nil {
			return nil, raw, err
		}
	}
	if err := unix.Connect(fd, sa); err != nil {
		unix.Close(fd)
		return nil, raw, err
	}
	// Non-blocking: os.File then uses the runtime's poller and honours deadlines.
	return os.NewFile(uintptr(fd), "icmp"), raw, nil
}

func sockaddr(to netip.Addr) (family, proto int, sa unix.Sockaddr, err error) {
	if to.Is4() {
		return unix.AF_INET, unix.IPPROTO_ICMP, &unix.SockaddrInet4{Addr: to.As4()}, nil
	}
	six := &unix.SockaddrInet6{Addr: to.As16()}
	if to.Zone() != "" {
		nic, err := net.InterfaceByName(to.Zone())
		if err != nil {
			return 0, 0, nil, err
		}
		six.ZoneId = uint32(nic.Index)
	}
	return unix.AF_INET6, unix.IPPROTO_ICMPV6, six, nil
}
