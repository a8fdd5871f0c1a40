package filter

import (
	"errors"
	"net/netip"
	"time"

	"github.com/google/nftables"
)

// BeginDrain adds to a transaction that the gate is closed for an address, except for open TCP connections, which may
// pass for the duration d. CheckShut reads back that it is closed.
func BeginDrain(tx *nftables.Conn, a netip.Addr, d time.Duration) error {
	return byLane([]netip.Addr{a}, func(l lane, e []nftables.SetElement) error {
		//safeguard:drain-gate-open
		err := shut(tx, l, e)
		if l.pass != nil {
			//safeguard:drain-pass-outlives
			err = errors.Join(err, tx.SetAddElements(l.pass, lasting(e, d)))
		}
		return err
	})
}

// EndDrain adds to a transaction the end of what BeginDrain allowed.
func EndDrain(tx *nftables.Conn, a netip.Addr) error {
	return byLane([]netip.Addr{a}, func(l lane, e []nftables.SetElement) error {
		if l.pass == nil {
			return nil
		}
		//safeguard:drain-pass-stays
		return errors.Join(tx.SetAddElements(l.pass, lasting(e, MinTimeout)), tx.SetDeleteElements(l.pass, e))
	})
}
