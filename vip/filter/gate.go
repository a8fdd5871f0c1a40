// Package filter is the kernel's gate in front of floating addresses: tables of nf_tables whose elements have
// timeouts. An address can be reached until the end of a lease and not a millisecond longer, whatever happens to this
// process. The package decides nothing: its caller gives the end of the lease. See "The gate" in vip/DESIGN.md.
package filter

import (
	"errors"
	"net/netip"
	"time"
)

var (
	// ErrNotSetUp: had's nf_tables tables do not exist. Either SetUp was never called, or somebody flushed the whole
	// ruleset (`nft flush ruleset`, a restart of nftables.service). Nothing is gated until SetUp and Guard are called
	// again.
	ErrNotSetUp = errors.New("the kernel gate is not set up")
	// ErrClosed: the gate for the address has closed, and a renewal does not reopen it.
	ErrClosed = errors.New("the kernel gate has closed")
	// ErrLate: too little of the lease is left, or the message arrived too late.
	ErrLate = errors.New("the lease ends before the gate could be opened")
)

// TableName is the name of had's own tables, one in family inet and one in family arp.
const TableName = "had"

// ticketLife is the longest time that a message to the gate may take; the kernel refuses it afterwards. The gate
// closes this much before the end of the lease: see "The gate" in vip/DESIGN.md.
const ticketLife = 25 * time.Millisecond

// MinTimeout is the shortest time for which the gate is opened. The kernel could round less than two ticks at 100 Hz down
// to 0, which means forever.
const MinTimeout = 20 * time.Millisecond

// Entry is one guarded address as the kernel has it.
type Entry struct {
	Address   netip.Addr
	Alive     bool          // packets for it pass
	Remaining time.Duration // until the gate closes automatically, in milliseconds; 0 when it is closed
}
