// Package stack bundles the components that manage a node's VIPs in the kernel, and releases all VIPs at
// once.
package stack

import (
	"errors"
	"log/slog"
	"net/netip"
	"time"

	"hacluster/vip"
	"hacluster/vip/conns"
	"hacluster/vip/filter"
	"hacluster/vip/hold"
)

// shutTimeout limits how long Release waits for the filter to close before it removes the VIPs. Another
// program that loads a large ruleset can hold the nftables lock for seconds.
const shutTimeout = 50 * time.Millisecond

// Stack holds the VIP components of one network namespace.
type Stack struct {
	VIPs      *vip.Manager
	ARP       *vip.Announcer
	Filter    *filter.Filter
	Conns     *conns.Table
	Forwarder *conns.Forwarder
}

// Open returns a Stack for the network namespace of the calling thread.
func Open(log *slog.Logger) (*Stack, error) {
	m, err := vip.Open(log)
	if err != nil {
		return nil, err
	}
	s := &Stack{VIPs: m, ARP: vip.NewAnnouncer(m), Filter: filter.New(m.Namespace()), Conns: conns.NewTable(m.Namespace())}
	s.Forwarder = conns.NewForwarder(m, s.Filter, s.Conns)
	return s, nil
}

// Close closes the sockets. Call it once, after all other calls have returned. VIPs and the filter stay in
// the kernel.
func (s *Stack) Close() error {
	return errors.Join(s.Forwarder.Close(), s.Filter.Close(), s.ARP.Close(), s.VIPs.Close())
}

// Release closes the filter, removes all managed VIPs, stops forwarding and holding, and returns the removed VIPs. It
// removes the VIPs even if closing the filter fails. A missing filter is not an error.
func (s *Stack) Release() ([]vip.Held, error) {
	shut := make(chan error, 1)
	go func() { shut <- s.Filter.ShutAll() }()
	var shutErr error
	timedOut := false
	select {
	case shutErr = <-shut:
	case <-time.After(shutTimeout):
		timedOut = true
	}
	swept, err := s.VIPs.Sweep(func(netip.Prefix) bool { return false })
	if timedOut {
		shutErr = <-shut
	}
	return swept, errors.Join(err, shutErr, s.Forwarder.TakeDown(), hold.TakeDown(s.VIPs.Namespace()))
}

// TakeDown deletes had's nftables tables, if they exist. Call it after Release.
func (s *Stack) TakeDown() error {
	return errors.Join(s.Filter.TakeDown(), s.Forwarder.TakeDown(), hold.TakeDown(s.VIPs.Namespace()))
}

// Release opens a temporary Stack and calls its Release method.
func Release() ([]vip.Held, error) {
	s, err := Open(slog.New(slog.DiscardHandler))
	if err != nil {
		return nil, err
	}
	//safeguard:supervisor-leaves-addresses
	swept, err := s.Release()
	return swept, errors.Join(err, s.Close())
}
