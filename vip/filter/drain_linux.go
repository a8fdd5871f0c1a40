package filter

import (
	"errors"
	"net/netip"
	"time"

	"github.com/google/nftables"
)

// BeginDrain queues changes that close the filter for a VIP, but let its open TCP connections pass for the
// duration d. After committing tx, verify the result with CheckShut.
func BeginDrain(tx *nftables.Conn, a netip.Addr, d time.Duration) error {
	return forEachFamily([]netip.Addr{a}, func(family familySets, e []nftables.SetElement) error {
		//safeguard:drain-filter-open
		err := queueShut(tx, family, e)
		if family.pass != nil {
			//safeguard:drain-pass-outlives
			err = errors.Join(err, tx.SetAddElements(family.pass, withTimeout(e, d)))
		}
		return err
	})
}

// EndDrain queues changes that end the exception for open connections that BeginDrain made.
func EndDrain(tx *nftables.Conn, a netip.Addr) error {
	return forEachFamily([]netip.Addr{a}, func(family familySets, e []nftables.SetElement) error {
		if family.pass == nil {
			return nil
		}
		//safeguard:drain-pass-stays
		return errors.Join(tx.SetAddElements(family.pass, withTimeout(e, MinTimeout)), tx.SetDeleteElements(family.pass, e))
	})
}
