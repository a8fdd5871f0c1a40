package health

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"strconv"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

var (
	iphlpapi        = windows.NewLazySystemDLL("iphlpapi.dll")
	icmpCreateFile  = iphlpapi.NewProc("IcmpCreateFile")
	icmpSendEcho    = iphlpapi.NewProc("IcmpSendEcho")
	icmp6CreateFile = iphlpapi.NewProc("Icmp6CreateFile")
	icmp6SendEcho2  = iphlpapi.NewProc("Icmp6SendEcho2")
	icmpCloseHandle = iphlpapi.NewProc("IcmpCloseHandle")
)

// ipReqTimedOut is IP_REQ_TIMED_OUT, which means that no reply arrived.
const ipReqTimedOut = windows.Errno(11010)

// sendEchoRequests pings to until it gets a reply. If ctx ends first, the error wraps errNoEchoReply. The
// wait doubles with each request, because IcmpSendEcho does not see late replies to earlier requests.
func sendEchoRequests(ctx context.Context, to netip.Addr) error {
	open := icmpCreateFile
	if to.Is6() {
		open = icmp6CreateFile
	}
	h, _, err := open.Call()
	if windows.Handle(h) == windows.InvalidHandle {
		return fmt.Errorf("opening an ICMP handle: %w", err)
	}
	defer icmpCloseHandle.Call(h)
	for n, wait := 1, echoInterval; ; n, wait = n+1, 2*wait {
		if end, ok := ctx.Deadline(); ok {
			wait = min(wait, time.Until(end))
		}
		if wait < time.Millisecond || ctx.Err() != nil {
			return noEchoReplyError(to, n-1)
		}
		next := time.After(wait)
		answered, err := echoOnce(h, to, wait)
		if answered {
			return nil
		}
		if err != nil && !errors.Is(err, ipReqTimedOut) {
			return fmt.Errorf("sending an echo request to %s: %w", to, err)
		}
		select { // Keep the pace even if a router reported immediately that the host is unreachable.
		case <-next:
		case <-ctx.Done():
		}
	}
}

// echoOnce sends one echo request and waits for the reply. It returns an error if there was no reply at all.
// If a router reports that the host is unreachable, it returns false and no error.
func echoOnce(h uintptr, to netip.Addr, wait time.Duration) (answered bool, err error) {
	const status4, status6 = 4, 28 // Offsets of Status in ICMP_ECHO_REPLY and ICMPV6_ECHO_REPLY.
	payload, reply := new([16]byte), new([256]byte)
	var replies uintptr
	status := status4
	if to.Is4() {
		four := to.As4()
		replies, _, err = icmpSendEcho.Call(h, uintptr(binary.NativeEndian.Uint32(four[:])),
			uintptr(unsafe.Pointer(payload)), unsafe.Sizeof(*payload), 0,
			uintptr(unsafe.Pointer(reply)), unsafe.Sizeof(*reply), uintptr(wait.Milliseconds()))
	} else {
		status = status6
		from := &windows.RawSockaddrInet6{Family: windows.AF_INET6}
		dest := &windows.RawSockaddrInet6{Family: windows.AF_INET6, Addr: to.As16()}
		if zone, err := strconv.ParseUint(to.Zone(), 10, 32); err == nil {
			dest.Scope_id = uint32(zone)
		}
		replies, _, err = icmp6SendEcho2.Call(h, 0, 0, 0, uintptr(unsafe.Pointer(from)), uintptr(unsafe.Pointer(dest)),
			uintptr(unsafe.Pointer(payload)), unsafe.Sizeof(*payload), 0,
			uintptr(unsafe.Pointer(reply)), unsafe.Sizeof(*reply), uintptr(wait.Milliseconds()))
	}
	if replies == 0 {
		return false, err
	}
	return binary.NativeEndian.Uint32(reply[status:]) == 0, nil
}
