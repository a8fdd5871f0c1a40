package conns

import (
	"errors"
	"net/netip"

	"hacluster/vip/internal/nl"
)

// ErrResetUnsupported: had resets no connections on Windows.
var ErrResetUnsupported = errors.New("connections are not reset on Windows: clients of an address that leaves wait for their " +
	"own timeouts")

// Table has no implementation on Windows yet; what needs an address returns an error.
type Table struct{}

// NewTable does nothing on Windows.
func NewTable(nl.Namespace) *Table { return &Table{} }

// Connections always fails on Windows.
func (*Table) Connections(netip.Addr) ([]Conn, error) { return nil, nl.ErrWindows }

// ResetSupported returns nil: there is nothing that an administrator could change.
func (*Table) ResetSupported() error { return nil }

// Reset always fails on Windows.
func (*Table) Reset(netip.Addr) (int, error) { return 0, ErrResetUnsupported }

// Waiting lists none.
func (*Table) Waiting([]netip.Addr) (map[netip.Addr][]Waiting, error) { return nil, nil }

// Unknown always fails on Windows.
func (*Table) Unknown(netip.Addr, []Conn) ([]Conn, error) { return nil, nl.ErrWindows }

// Tickler has no implementation on Windows yet.
type Tickler struct{}

// Tickler always fails on Windows.
func (*Table) Tickler(netip.Addr) (*Tickler, error) { return nil, nl.ErrWindows }

// Close does nothing.
func (*Tickler) Close() error { return nil }

// Send always fails on Windows.
func (*Tickler) Send([]Conn) (int, error) { return 0, nl.ErrWindows }
