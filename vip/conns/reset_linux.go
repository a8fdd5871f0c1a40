package conns

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// resetTimeout limits how long resetting connections may delay the release of a VIP.
const resetTimeout = 20 * time.Millisecond

// resetBatchSize is the number of sockets closed per system call. The deadline is checked between calls.
const resetBatchSize = 32

// resetStates are the TCP states in which the peer may be waiting. Listeners are excluded, because a hot
// standby keeps them open.
const resetStates = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_SYN_RECV |
	1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_FIN_WAIT2 | 1<<unix.BPF_TCP_CLOSE_WAIT | 1<<unix.BPF_TCP_LAST_ACK |
	1<<unix.BPF_TCP_CLOSING | 1<<unix.BPF_TCP_NEW_SYN_RECV

// ErrResetUnsupported means that the kernel cannot close other processes' sockets, or that this process lacks
// the capability.
var ErrResetUnsupported = errors.New("cannot reset connections (requires CONFIG_INET_DIAG_DESTROY and " +
	"CAP_NET_ADMIN), so clients must wait for their own timeouts when a virtual IP moves")

// ResetSupported returns nil if the kernel supports Reset.
func (table *Table) ResetSupported() error {
	s, err := table.openDiag()
	if err != nil {
		return err
	}
	defer s.Close()
	// No socket matches this empty identity, so the request closes nothing.
	_, err = s.destroy([]socket{{family: unix.AF_INET}})
	return err
}

// Reset closes every TCP connection with local address a and returns their number. The kernel sends RST
// segments, so clients do not wait for a timeout. Call it after closing the filter, which keeps new
// connections out, and before removing the VIP, which the segments need as their source.
//
// Reset gives up with ErrResetTimeout after 20 ms. The error may also wrap ErrResetUnsupported.
func (table *Table) Reset(a netip.Addr) (int, error) { return table.resetWithin(a, resetTimeout) }

func (table *Table) resetWithin(a netip.Addr, timeout time.Duration) (int, error) {
	s, err := table.openDiag()
	if err != nil {
		return 0, fmt.Errorf("resetting connections of %s: %w", a, err)
	}
	s.deadline = time.Now().Add(timeout)
	n, err := runWithTimeout(timeout, func() (int, error) {
		defer s.Close()
		return s.reset(nl.Canonical(a))
	})
	if err != nil {
		return 0, fmt.Errorf("resetting connections of %s: %w", a, err)
	}
	return n, nil
}

// runWithTimeout returns the result of f, or ErrResetTimeout after limit while f keeps running. With very
// many connections, a single system call can exceed the limit.
func runWithTimeout(limit time.Duration, f func() (int, error)) (int, error) {
	type outcome struct {
		n   int
		err error
	}
	done := make(chan outcome, 1)
	go func() {
		n, err := f()
		done <- outcome{n, err}
	}()
	timer := time.NewTimer(limit)
	defer timer.Stop()
	select {
	case o := <-done:
		return o.n, o.err
	case <-timer.C:
		return 0, ErrResetTimeout
	}
}

// reset closes the connections with local address a until the socket's deadline.
func (s *diagSocket) reset(a netip.Addr) (int, error) {
	all, err := s.listByAddr(a, resetStates)
	if err != nil {
		return 0, err
	}
	n := 0
	for batch := range slices.Chunk(all, resetBatchSize) {
		if !time.Now().Before(s.deadline) {
			return n, ErrResetTimeout
		}
		closed, err := s.destroy(batch)
		n += closed
		if err != nil {
			return n, err
		}
	}
	return n, nil
}
