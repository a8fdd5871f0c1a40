package netutil

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"unsafe"

	"golang.org/x/sys/windows"
)

var getExtendedTCPTable = windows.NewLazySystemDLL("iphlpapi.dll").NewProc("GetExtendedTcpTable")

// TCPState is a value of MIB_TCP_STATE.
type TCPState uint32

// These are the states of RFC 9293, in the order of MIB_TCP_STATE.
const (
	TCPClosed TCPState = iota + 1
	TCPListen
	TCPSynSent
	TCPSynReceived
	TCPEstablished
	TCPFinWait1
	TCPFinWait2
	TCPCloseWait
	TCPClosing
	TCPLastAck
	TCPTimeWait
)

// TCPSocket is a row of the TCP table of Windows. Its addresses have no zone, and are not IPv4-mapped.
type TCPSocket struct {
	Local, Remote netip.AddrPort // Remote has no meaning for a listener.
	State         TCPState
	PID           int // The process that has bound the socket. It is 0 for a connection in TIME-WAIT.
}

// ListTCPSockets returns the listeners and connections of this machine. It needs no privileges.
func ListTCPSockets() (all []TCPSocket, _ error) {
	v4, err := readTCPTable[struct { // MIB_TCPROW_OWNER_PID
		State  TCPState
		Local  endpoint4
		Remote endpoint4
		PID    uint32
	}](windows.AF_INET)
	if err != nil {
		return nil, fmt.Errorf("reading the TCP table for IPv4: %w", err)
	}
	for _, row := range v4 {
		all = append(all, TCPSocket{row.Local.addrPort(), row.Remote.addrPort(), row.State, int(row.PID)})
	}

	v6, err := readTCPTable[struct { // MIB_TCP6ROW_OWNER_PID
		Local  endpoint6
		Remote endpoint6
		State  TCPState
		PID    uint32
	}](windows.AF_INET6)
	if err != nil {
		return nil, fmt.Errorf("reading the TCP table for IPv6: %w", err)
	}
	for _, row := range v6 {
		all = append(all, TCPSocket{row.Local.addrPort(), row.Remote.addrPort(), row.State, int(row.PID)})
	}
	return all, nil
}

// ListenersOf returns the addresses at which the processes listen.
func ListenersOf(sockets []TCPSocket, pids []int) (found []netip.AddrPort) {
	for _, s := range sockets {
		if s.State == TCPListen && slices.Contains(pids, s.PID) {
			found = append(found, s.Local)
		}
	}
	return found
}

// endpoint4 and endpoint6 are parts of a row. The first two bytes of Port hold the port in network byte order.
type (
	endpoint4 struct{ Addr, Port [4]byte }
	endpoint6 struct {
		Addr    [16]byte
		_, Port [4]byte // The scope comes first.
	}
)

func (e endpoint4) addrPort() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom4(e.Addr), binary.BigEndian.Uint16(e.Port[:]))
}

func (e endpoint6) addrPort() netip.AddrPort {
	return netip.AddrPortFrom(netip.AddrFrom16(e.Addr).Unmap(), binary.BigEndian.Uint16(e.Port[:]))
}

// readTCPTable returns the rows of one address family.
func readTCPTable[Row any](family uintptr) ([]Row, error) {
	const (
		ownerPIDAll = 5 // TCP_TABLE_OWNER_PID_ALL
		attempts    = 5
	)
	size := uint32(16 << 10)
	for range attempts {
		table := make([]byte, size)
		result, _, _ := getExtendedTCPTable.Call(uintptr(unsafe.Pointer(&table[0])), uintptr(unsafe.Pointer(&size)), 0,
			family, ownerPIDAll, 0)
		switch err := windows.Errno(result); err {
		case windows.ERROR_SUCCESS:
			rows := make([]Row, binary.NativeEndian.Uint32(table))
			_, err := binary.Decode(table[4:], binary.NativeEndian, rows)
			return rows, err
		case windows.ERROR_NOT_SUPPORTED: // The protocol is not installed.
			return nil, nil
		case windows.ERROR_INSUFFICIENT_BUFFER:
			size += size / 2 // The table can grow until the next call.
		default:
			return nil, err
		}
	}
	return nil, windows.ERROR_INSUFFICIENT_BUFFER
}
