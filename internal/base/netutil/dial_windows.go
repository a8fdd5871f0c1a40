package netutil

import (
	"net/netip"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"
)

// These values are from mstcpip.h.
const (
	sioTCPInitialRTO     = windows.IOC_IN | windows.IOC_VENDOR | 17
	unspecifiedRTT       = 0xffff
	noSYNRetransmissions = 0xfe
)

// firstBuildWithoutSYNRetransmissions is the first build of Windows that knows noSYNRetransmissions. Older builds would
// take the value as a count.
const firstBuildWithoutSYNRetransmissions = 16299

// FailFastIfLocal is a Control function for net.Dialer that makes a connection to a closed port of this machine fail
// immediately. Windows otherwise repeats a refused SYN for about 2 seconds, so that a stopped service looks like one
// that hangs. Package net prevents this only for loopback addresses.
//
// A connection to another machine keeps its retransmissions, because the network can lose a SYN.
func FailFastIfLocal(_, address string, c syscall.RawConn) error {
	to, err := netip.ParseAddrPort(address)
	if err != nil || to.Addr().IsLoopback() || !canBind(to.Addr()) {
		return nil
	}
	params := struct { // TCP_INITIAL_RTO_PARAMETERS
		rtt                   uint16
		maxSYNRetransmissions uint8
	}{unspecifiedRTT, noSYNRetransmissions}
	if windows.RtlGetVersion().BuildNumber < firstBuildWithoutSYNRetransmissions {
		params.maxSYNRetransmissions = 1
	}
	return c.Control(func(fd uintptr) {
		var n uint32
		// The connection also works without the option.
		_ = windows.WSAIoctl(windows.Handle(fd), sioTCPInitialRTO, (*byte)(unsafe.Pointer(&params)),
			uint32(unsafe.Sizeof(params)), nil, 0, &n, nil, 0)
	})
}

// canBind reports whether addr belongs to this machine. Binding is much faster than listing the network adapters.
func canBind(addr netip.Addr) bool {
	family, at := windows.AF_INET6, windows.Sockaddr(&windows.SockaddrInet6{Addr: addr.As16()})
	if addr.Is4() {
		family, at = windows.AF_INET, &windows.SockaddrInet4{Addr: addr.As4()}
	}
	s, err := windows.WSASocket(int32(family), windows.SOCK_STREAM, 0, nil, 0, windows.WSA_FLAG_NO_HANDLE_INHERIT)
	if err != nil {
		return false
	}
	defer windows.Closesocket(s)
	return windows.Bind(s, at) == nil
}
