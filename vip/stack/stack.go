// Package stack opens everything that a node uses of its kernel's network stack for floating addresses, and releases
// all addresses at once. A caller that needs only one part gets only that part.
package stack

import (
	"errors"
	"log/slog"
	"net/netip"
	"time"

	"hacluster/vip"
	"hacluster/vip/conns"
	"hacluster/vip/filter"
)

// shutFirst bounds how long the removal of the addresses waits for the gate to close: another program's large rule
// set may hold the kernel's lock on nf_tables for seconds.
const shutFirst = 50 * time.Millisecond

// Stack is the network stack of one namespace: that of the thread that called Open.
type Stack struct {
	VIPs      *vip.Manager
	ARP       *vip.Announcer
	Filter    *filter.Filter
	Conns     *conns.Table
	Forwarder *conns.Forwarder
}

// Open opens all parts; the error names what the operating system lacks.
func Open(log *slog.Logger) (*Stack, error) {
	m, err := vip.Open(log)
	if err != nil {
		return nil, err
	}
	s := &Stack{VIPs: m, ARP: vip.NewAnnouncer(m), Filter: filter.New(m.Namespace()), Conns: conns.NewTable(m.Namespace())}
	s.Forwarder = conns.NewForwarder(m, s.Filter, s.Conns)
	return s, nil
}

// Close frees the sockets; call it once, after all calls have returned. Addresses and tables stay in the kernel.
func (s *Stack) Close() error {
	return errors.Join(s.Forwarder.Close(), s.Filter.Close(), s.ARP.Close(), s.VIPs.Close())
}

// Release closes the gate and removes every address that had ever added on this node. An error of the gate does not
// stop the removal of the addresses. A missing gate is no error.
func (s *Stack) Release() ([]vip.Held, error) {
	shut := make(chan error, 1)
	go func() { shut <- s.Filter.ShutAll() }()
	var gate error
	waited := true
	select {
	case gate = <-shut:
	case <-time.After(shutFirst):
		waited = false
	}
	swept, err := s.VIPs.Sweep(func(netip.Prefix) bool { return false })
	if !waited {
		gate = <-shut
	}
	return swept, errors.Join(err, gate, s.Forwarder.TakeDown())
}

// TakeDown deletes had's tables: call it after Release. It is no error when there are no tables.
func (s *Stack) TakeDown() error { return errors.Join(s.Filter.TakeDown(), s.Forwarder.TakeDown()) }

// Release does the same as the method Release, for callers without an open Stack.
func Release() ([]vip.Held, error) {
	s, err := Open(slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	//safeguard:supervisor-leaves-addresses
	swept, err := s.Release()
	return swept, errors.Join(err, s.Close())
}
