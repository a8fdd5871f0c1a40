package address

import (
	"errors"
	"net/netip"

	"hacluster/vip/filter"
)

// IsRequired reports whether the gate enforces the end of leases on this node.
func (g *Filter) IsRequired() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.Unsupported == nil && g.required
}

// MarkOutlivesLease notes that an address gets a lifetime that ends after the lease: it must stay guarded.
func (g *Filter) MarkOutlivesLease(a netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.outlivesLease[a] = true
}

// ShutForDrain is Shut, except for open connections: shut must close the kernel's gate for everything else.
func (g *Filter) ShutForDrain(a netip.Addr, shut func() error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.guarded[a] {
		return errors.New("the address is not behind the gate")
	}
	delete(g.openUntil, a)
	err := shut()
	if errors.Is(err, filter.ErrNotSetUp) {
		g.handleFlush(err)
	}
	return err
}
