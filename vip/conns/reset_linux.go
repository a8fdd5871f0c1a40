package conns

import (
	"errors"
	"fmt"
	"net/netip"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/vip/internal/nl"
)

// resetLimit bounds how long the release of an address waits for the resets of its connections.
const resetLimit = 20 * time.Millisecond

// resetBatch is how many sockets one system call closes; the time is checked between two calls.
const resetBatch = 32

// resetStates is the states in which the other side waits for something. Listeners stay, because a hot standby keeps
// its own.
const resetStates = 1<<unix.BPF_TCP_ESTABLISHED | 1<<unix.BPF_TCP_SYN_SENT | 1<<unix.BPF_TCP_SYN_RECV |
	1<<unix.BPF_TCP_FIN_WAIT1 | 1<<unix.BPF_TCP_FIN_WAIT2 | 1<<unix.BPF_TCP_CLOSE_WAIT | 1<<unix.BPF_TCP_LAST_ACK |
	1<<unix.BPF_TCP_CLOSING | 1<<unix.BPF_TCP_NEW_SYN_RECV

// ErrResetUnsupported: this kernel cannot close sockets of other processes, or this process lacks the right to request it.
var ErrResetUnsupported = errors.New("this kernel does not reset connections (CONFIG_INET_DIAG_DESTROY, CAP_NET_ADMIN): " +
	"clients of an address that leaves wait for their own timeouts")

// ResetSupported is nil where the kernel has what Reset needs.
func (k *Table) ResetSupported() error {
	s, err := k.openDiag()
	if err != nil {
		return err
	}
	defer s.Close()
	// No socket has the unspecified address: the kernel only searches for it, if it supports the call.
	_, err = s.destroy([]socket{{family: unix.AF_INET}})
	return err
}

// Reset closes every TCP connection of this node's address a and returns how many were closed. The kernel sends
// resets, so the other side learns of it at once instead of waiting for a timeout. Call it when the gate is closed
// and the address is still here: then nothing new gets in, and the resets get out. It returns after resetLimit at the
// latest. Errors: ErrResetUnsupported, ErrResetTimeout.
func (k *Table) Reset(a netip.Addr) (int, error) {
	s, err := k.openDiag()
	if err == nil {
		s.end = time.Now().Add(resetLimit)
		var n int
		if n, err = inTime(resetLimit, func() (int, error) {
			defer s.Close()
			return s.reset(nl.Canonical(a))
		}); err == nil {
			return n, nil
		}
	}
	return 0, fmt.Errorf("resetting connections of %s: %w", a, err)
}

// inTime waits for f until the limit has expired: a single system call may take long where there are very many
// connections.
func inTime(limit time.Duration, f func() (int, error)) (int, error) {
	type outcome struct {
		n   int
		err error
	}
	done := make(chan outcome, 1)
	go func() {
		n, err := f()
		done <- outcome{n, err}
	}()
	late := time.NewTimer(limit)
	defer late.Stop()
	select {
	case o := <-done:
		return o.n, o.err
	case <-late.C:
		return 0, ErrResetTimeout
	}
}

// reset ends the connections of one local address.
func (s *diag) reset(a netip.Addr) (int, error) {
	all, err := s.listAll(a, resetStates)
	if err != nil {
		return 0, err
	}
	n := 0
	for len(all) > 0 {
		if !time.Now().Before(s.end) {
			return n, ErrResetTimeout
		}
		batch := all[:min(resetBatch, len(all))]
		all = all[len(batch):]
		ended, err := s.destroy(batch)
		if n += ended; err != nil {
			return n, err
		}
	}
	return n, nil
}
