package address

import (
	"errors"
	"net/netip"

	"hacluster/vip/filter"
)

// IsRequired reports whether leases rely on the filter and this kernel supports it.
func (f *Filter) IsRequired() bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.cfg.Unsupported == nil && f.required
}

// MarkOutlivesLease records that a VIP's kernel lifetime will end after its lease, so that the VIP must stay
// guarded.
func (f *Filter) MarkOutlivesLease(a netip.Addr) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.outlivesLease[a] = true
}

// ShutForDrain is like Shut, but calls shut to change the kernel's rules. That function must block everything
// except open connections.
func (f *Filter) ShutForDrain(a netip.Addr, shut func() error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if !f.guarded[a] {
		return errors.New("the address is not behind the gate")
	}
	delete(f.openUntil, a)
	err := shut()
	if errors.Is(err, filter.ErrNotSetUp) {
		f.handleFlush(err)
	}
	return err
}
