package address

import (
	"errors"
	"net/netip"

	"hacluster/vip/filter"
)

// Binds reports whether the gate enforces the end of leases on this node.
func (g *KeeperOfGate) Binds() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.Unsupported == nil && g.required
}

// Lasting notes that an address gets a lifetime that ends after the lease: it must stay guarded.
func (g *KeeperOfGate) Lasting(a netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.coarse[a] = true
}

// GiveAway is Shut, except for open connections: shut must close the kernel's gate for everything else.
func (g *KeeperOfGate) GiveAway(a netip.Addr, shut func() error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.guarded[a] {
		return errors.New("the address is not behind the gate")
	}
	delete(g.armed, a)
	err := shut()
	if errors.Is(err, filter.ErrNotSetUp) {
		g.gone(err)
	}
	return err
}
