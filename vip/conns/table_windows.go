package conns

import (
	"errors"
	"net/netip"
	"slices"

	"hacluster/internal/base/netutil"
	"hacluster/vip/internal/nl"
)

// ErrResetUnsupported is always returned by Reset on Windows.
var ErrResetUnsupported = errors.New("cannot reset connections on Windows, so clients must wait for their own " +
	"timeouts when a virtual IP moves")

// Table can only list connections on Windows.
type Table struct{}

// NewTable returns the table of this machine.
func NewTable(nl.Namespace) *Table { return &Table{} }

// Connections always fails on Windows.
func (*Table) Connections(netip.Addr) ([]Conn, error) { return nil, nl.ErrWindows }

// Requests always fails on Windows.
func (*Table) Requests(...netip.AddrPort) (Requests, error) { return Requests{}, nl.ErrWindows }

// ResetFinished always fails on Windows.
func (*Table) ResetFinished(...netip.AddrPort) error { return nl.ErrWindows }

// ResetUnused always fails on Windows.
func (*Table) ResetUnused(...netip.AddrPort) error { return nl.ErrWindows }

// Accepted returns the TCP connections to addrs that were established, including closed ones in TIME-WAIT.
func (*Table) Accepted(addrs []netip.Addr) (all []Conn, _ error) {
	sockets, err := netutil.ListTCPSockets()
	for _, s := range sockets {
		wasEstablished := s.State >= netutil.TCPEstablished && s.State <= netutil.TCPTimeWait
		if wasEstablished && slices.Contains(addrs, s.Local.Addr()) {
			all = append(all, Conn{Local: s.Local, Remote: s.Remote})
		}
	}
	return all, err
}

// WatchClosed always fails on Windows.
func (*Table) WatchClosed() (ClosedWatch, error) { return nil, nl.ErrWindows }

// ResetSupported always fails on Windows.
func (*Table) ResetSupported() error { return ErrResetUnsupported }

// Reset always fails on Windows.
func (*Table) Reset(netip.Addr) (int, error) { return 0, ErrResetUnsupported }

// Waiting returns nil.
func (*Table) Waiting([]netip.Addr) (map[netip.Addr][]Waiting, error) { return nil, nil }

// Unknown always fails on Windows.
func (*Table) Unknown(netip.Addr, []Conn) ([]Conn, error) { return nil, nl.ErrWindows }

// Tickler is a stub on Windows.
type Tickler struct{}

// Tickler always fails on Windows.
func (*Table) Tickler(netip.Addr) (*Tickler, error) { return nil, nl.ErrWindows }

// Close does nothing.
func (*Tickler) Close() error { return nil }

// Send always fails on Windows.
func (*Tickler) Send([]Conn) (int, error) { return 0, nl.ErrWindows }
