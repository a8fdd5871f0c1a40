// Package filter enforces leases on VIPs with nftables. The traffic of a VIP passes only while a set element
// with a timeout exists, so the kernel blocks it by the end of the lease even if this process is frozen. The
// caller supplies the deadline. The configuration selects the filter with the value "gate". See "The
// nftables filter" in vip/DESIGN.md.
package filter

import (
	"errors"
	"net/netip"
	"time"
)

var (
	// ErrNotSetUp means that the filter's tables do not exist: SetUp was not called, or the ruleset was
	// flushed, for example by a restart of nftables.service. All traffic passes until SetUp and Guard are
	// called again.
	ErrNotSetUp = errors.New("the nftables filter is not set up")
	// ErrClosed means that the filter has closed for a VIP. A renewal does not reopen it.
	ErrClosed = errors.New("the nftables filter already blocks the virtual IP")
	// ErrLate means that too little of the lease remains, or that the transaction reached the kernel too
	// late.
	ErrLate = errors.New("the lease expired before the nftables filter could be updated")
)

// TableName names the filter's tables in the inet and arp families.
const TableName = "had"

// ticketTimeout is the maximum time between reading the clock and the kernel processing a new timeout. The
// kernel rejects slower transactions. To compensate, the filter closes this much before the deadline.
const ticketTimeout = 25 * time.Millisecond

// MinTimeout is the shortest timeout of a set element. At 100 Hz the kernel could round less than two ticks
// down to 0, which means forever.
const MinTimeout = 20 * time.Millisecond

// Entry is the kernel's state of one guarded VIP.
type Entry struct {
	Address   netip.Addr
	Alive     bool          // the filter is open
	Remaining time.Duration // until the filter closes, to the millisecond; 0 if it is closed
}
