// Package hold makes the clients of a virtual IP (VIP) wait while its service starts. Packet rules hand their connections
// to a separate process, the holder, which later joins each of them to the service from the client's own address. See
// "Holding connections" in vip/DESIGN.md.
package hold

import (
	"log/slog"
	"time"
)

// Config configures a Keeper. All fields are required.
type Config struct {
	// Socket is the path at which the holder accepts the agent. Only root may be able to write to its directory.
	Socket   string
	Log      *slog.Logger
	OnChange func() // called when a State has changed; must not block
}

// Goal says what is to happen to the new connections of other machines to one VIP.
type Goal struct {
	// IsArriving closes the VIP to everything that is not held.
	IsArriving bool
	// IsDue lets a hold begin. The VIP must then be on this node, and its filter must be open.
	IsDue bool
	// Held lists the ports whose connections wait, and Open the ports whose waiting connections are joined to the service.
	// The waiting connections of any other port are reset.
	Held, Open []uint16
}

// State describes one VIP.
type State struct {
	// IsArriving means that the kernel enforces Goal.IsArriving.
	IsArriving bool
	// Held is Goal.Held. Before the first goal, it lists the ports that the previous agent has left held.
	Held []uint16
	// IsPending means that a port in Held is not held yet, and that the attempt has not failed either.
	IsPending bool
	// LastHeld is the latest time at which a port was held or a connection was waiting.
	LastHeld time.Time
	Counts   Counts
}

// Counts counts the held connections of a VIP. All but Waiting are totals. A browser that is made to reconnect counts once.
type Counts struct {
	Waiting int
	Served  int // joined to the service
	GaveUp  int // closed by the client
	Reset   int
}
