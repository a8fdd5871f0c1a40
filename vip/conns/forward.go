// This file lets the kernel forward TCP connections between two nodes. After a planned move, open connections
// finish on the old owner of the floating address, and new ones go to the new owner. See "Connections on two nodes"
// in vip/DESIGN.md.

package conns

import (
	"net/netip"
	"time"
)

// MaxDrainTime is the longest time that connections may continue on a node that has given its address away.
const MaxDrainTime = time.Hour

// drainTableName is the name of the tables, one in family ip and one in ip6, that exist while connections are forwarded.
const drainTableName = "had-drain"

// Drain is what the kernel does for an address whose connections are on two nodes.
type Drain struct {
	Address netip.Addr
	// the new owner, if this node gave the address away: new connections are forwarded to it; else invalid
	NewOwner netip.Addr
	// the old owner, if this node took the address: connections unknown here are forwarded to it; else invalid
	OldOwner  netip.Addr
	Remaining time.Duration // until the kernel ends the longer of the two automatically
}

// MuteReason is why an address is muted.
type MuteReason uint8

const (
	MuteDraining     MuteReason = 1 << iota // it is here for its open connections only
	MuteLeaseExpired                        // it waits for the next lease
)
