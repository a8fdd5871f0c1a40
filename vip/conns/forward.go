package conns

import (
	"net/netip"
	"time"
)

// MaxDrainTime is the maximum time that connections may continue on the old owner of a VIP.
const MaxDrainTime = time.Hour

// drainTableName names the ip and ip6 tables that exist while connections are forwarded.
const drainTableName = "had-drain"

// Drain is the forwarding state of a VIP whose connections are split between two nodes after a switchover.
type Drain struct {
	Address netip.Addr
	// NewOwner is valid if this node handed the VIP over. New connections are forwarded to it.
	NewOwner netip.Addr
	// OldOwner is valid if this node took the VIP over. Packets of unknown connections are forwarded to it.
	OldOwner  netip.Addr
	Remaining time.Duration // until the kernel stops forwarding in both directions
}

// MuteReason is a bit that records why a VIP is muted.
type MuteReason uint8

const (
	MuteDraining     MuteReason = 1 << iota // the VIP remains only for its open connections
	MuteLeaseExpired                        // the VIP remains until the node gets a new lease
)
