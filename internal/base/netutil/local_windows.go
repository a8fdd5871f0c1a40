package netutil

import (
	"fmt"
	"net/netip"
	"unsafe"

	"golang.org/x/sys/windows"
)

// LocalAddresses returns the unicast addresses of all interfaces, without zones. It avoids net.InterfaceAddrs, which
// collects the whole configuration of every adapter and is too slow to call for each probe.
func LocalAddresses() (addresses []netip.Addr, err error) {
	var t *windows.MibUnicastIpAddressTable
	if err := windows.GetUnicastIpAddressTable(windows.AF_UNSPEC, &t); err != nil {
		return nil, fmt.Errorf("reading the IP address table: %w", err)
	}
	defer windows.FreeMibTable(unsafe.Pointer(t))
	for _, row := range unsafe.Slice(&t.Table[0], t.NumEntries) {
		ip := netip.AddrFrom16(row.Address.Addr)
		if row.Address.Family == windows.AF_INET {
			ip = netip.AddrFrom4((*windows.RawSockaddrInet4)(unsafe.Pointer(&row.Address)).Addr)
		}
		addresses = append(addresses, ip)
	}
	return addresses, nil
}
