package filter

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// transaction collects changes to set elements. It is implemented by *batch and *nftables.Conn.
type transaction interface {
	SetAddElements(*nftables.Set, []nftables.SetElement) error
	SetDeleteElements(*nftables.Set, []nftables.SetElement) error
}

// changeElements commits the changes that add queues for the addresses, in as many transactions as needed.
// operation is the prefix for errors.
func (f *Filter) changeElements(operation string, addrs []netip.Addr,
	add func(transaction, familySets, []nftables.SetElement) error) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	for chunk := range slices.Chunk(addrs, maxBatchAddrs) {
		c := newBatch()
		err := forEachFamily(chunk, func(family familySets, e []nftables.SetElement) error { return add(c, family, e) })
		if err == nil {
			err = f.commit(c)
		}
		if errors.Is(err, unix.ENOENT) {
			err = errors.Join(ErrNotSetUp, err)
		}
		if err != nil {
			return fmt.Errorf("%s %s: %w", operation, summarizeAddrs(chunk), err)
		}
	}
	return nil
}

// summarizeAddrs formats addresses for an error message, abbreviating a long list.
func summarizeAddrs(addrs []netip.Addr) string {
	const most = 4
	if len(addrs) <= most+1 {
		return fmt.Sprint(addrs)
	}
	return fmt.Sprintf("%v and %d more", addrs[:most], len(addrs)-most)
}

// forEachFamily calls add with each family's sets and the addresses that belong in them. An IPv4 address
// belongs to two families, inet4 and arp4.
func forEachFamily(addrs []netip.Addr, add func(familySets, []nftables.SetElement) error) error {
	for _, family := range families {
		var e []nftables.SetElement
		for _, a := range addrs {
			if key := nl.Canonical(a).AsSlice(); uint32(len(key)) == family.managed.KeyType.Bytes {
				e = append(e, nftables.SetElement{Key: key})
			}
		}
		if len(e) == 0 {
			continue
		}
		if err := add(family, e); err != nil {
			return err
		}
	}
	return nil
}

// withTimeout returns a copy of the elements with timeout d.
func withTimeout(e []nftables.SetElement, d time.Duration) []nftables.SetElement {
	timed := make([]nftables.SetElement, len(e))
	for i := range e {
		timed[i] = nftables.SetElement{Key: e[i].Key, Timeout: d}
	}
	return timed
}

// listSet returns the unexpired addresses in a set and their remaining time, which is 0 in sets without
// timeouts. It returns ErrNotSetUp if the set does not exist.
func (f *Filter) listSet(s *nftables.Set) (map[netip.Addr]time.Duration, error) {
	elems, err := f.rules.Elements(s)
	all := map[netip.Addr]time.Duration{}
	for _, e := range elems {
		if a, ok := netip.AddrFromSlice(e.Key); ok {
			//safeguard:filter-time-unread
			all[a] = e.Expires
		}
	}
	return all, wrapNotSetUp(err)
}

// wrapNotSetUp wraps ErrMissing in ErrNotSetUp and returns other errors unchanged.
func wrapNotSetUp(err error) error {
	if errors.Is(err, ErrMissing) {
		return fmt.Errorf("%w: %w", ErrNotSetUp, err)
	}
	return err
}

// openAddrs returns the addresses that can still be renewed. It returns ErrNotSetUp if either table is
// missing.
func (f *Filter) openAddrs() (map[netip.Addr]bool, error) {
	if _, err := f.listSet(arp4.managed); err != nil {
		return nil, err
	}
	open := map[netip.Addr]bool{}
	for _, family := range []familySets{inet4, inet6} {
		proof, err := f.listSet(family.proof)
		if err != nil {
			return nil, err
		}
		for a := range proof {
			open[a] = true
		}
	}
	return open, nil
}
