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

// elements is a transaction that is being built: a batch, or one of the library's.
type elements interface {
	SetAddElements(*nftables.Set, []nftables.SetElement) error
	SetDeleteElements(*nftables.Set, []nftables.SetElement) error
}

// change sends what add collects for the addresses, in as many transactions as they need. doing begins an error.
func (g *Filter) change(doing string, addrs []netip.Addr, add func(elements, lane, []nftables.SetElement) error) error {
	g.mu.Lock()
	defer g.mu.Unlock()
	for some := range slices.Chunk(addrs, batchMost) {
		c := newBatch()
		err := byLane(some, func(l lane, e []nftables.SetElement) error { return add(c, l, e) })
		if err == nil {
			err = g.commit(c)
		}
		if errors.Is(err, unix.ENOENT) {
			err = errors.Join(ErrNotSetUp, err)
		}
		if err != nil {
			return fmt.Errorf("%s %s: %w", doing, few(some), err)
		}
	}
	return nil
}

// few returns the names of the first of many addresses.
func few(addrs []netip.Addr) string {
	const most = 4
	if len(addrs) <= most+1 {
		return fmt.Sprint(addrs)
	}
	return fmt.Sprintf("%v and %d more", addrs[:most], len(addrs)-most)
}

// byLane calls add for each lane that has some of the addresses. An IPv4 address belongs to two lanes, one for IP and
// one for ARP.
func byLane(addrs []netip.Addr, add func(lane, []nftables.SetElement) error) error {
	for _, l := range lanes {
		var e []nftables.SetElement
		for _, a := range addrs {
			if key := nl.Canonical(a).AsSlice(); uint32(len(key)) == l.managed.KeyType.Bytes {
				e = append(e, nftables.SetElement{Key: key})
			}
		}
		if len(e) == 0 {
			continue
		}
		if err := add(l, e); err != nil {
			return err
		}
	}
	return nil
}

// lasting returns the elements with a timeout.
func lasting(e []nftables.SetElement, d time.Duration) []nftables.SetElement {
	timed := make([]nftables.SetElement, len(e))
	for i := range e {
		timed[i] = nftables.SetElement{Key: e[i].Key, Timeout: d}
	}
	return timed
}

// list returns the elements of a set that have not expired, with the time they have left (0 in permanent sets).
// ErrNotSetUp: the set does not exist.
func (g *Filter) list(s *nftables.Set) (map[netip.Addr]time.Duration, error) {
	elems, err := g.rules.Elements(s)
	all := map[netip.Addr]time.Duration{}
	for _, e := range elems {
		if a, ok := netip.AddrFromSlice(e.Key); ok {
			//safeguard:gate-time-unread
			all[a] = e.Expires
		}
	}
	return all, missing(err)
}

// missing adds ErrNotSetUp to an error that says so in the words of nf_tables.
func missing(err error) error {
	if errors.Is(err, ErrMissing) {
		return fmt.Errorf("%w: %w", ErrNotSetUp, err)
	}
	return err
}

// proven returns the addresses whose gate is open.
func (g *Filter) proven() (map[netip.Addr]bool, error) {
	if _, err := g.list(arp4.managed); err != nil {
		return nil, err
	}
	open := map[netip.Addr]bool{}
	for _, l := range []lane{inet4, inet6} {
		proof, err := g.list(l.proof)
		if err != nil {
			return nil, err
		}
		for a := range proof {
			open[a] = true
		}
	}
	return open, nil
}
