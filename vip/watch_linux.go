package vip

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"syscall"
	"time"

	rtnl "github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/vip/internal/nl"
)

// watchBufferSize is the receive buffer for events, in bytes. After an overflow the watcher resynchronizes.
const watchBufferSize = 1 << 20

const resubscribeDelay = 200 * time.Millisecond

// Watch calls changed whenever an address is added or removed, and with links set whenever an interface may
// have changed. Renewals are not reported. It also calls changed(true) at the start and after events were
// lost, so a caller that rereads the state on each call misses nothing. changed runs on the calling goroutine
// and should not block.
//
// Watch returns nil when ctx is canceled, or an error if the first subscription fails.
func (m *Manager) Watch(ctx context.Context, changed func(links bool)) error {
	w := &watcher{m: m, changed: changed}
	return w.run(ctx, watchBufferSize)
}

// run keeps a subscription open until ctx is canceled.
func (w *watcher) run(ctx context.Context, bufferSize int) error {
	for first := true; ctx.Err() == nil; first = false {
		err := w.runSubscription(ctx, bufferSize)
		if ctx.Err() != nil {
			return nil
		}
		if first && errors.Is(err, errSubscribe) {
			return err
		}
		if errors.Is(err, unix.ENOBUFS) {
			continue // after an overflow there is no need to wait
		}
		w.m.log.Warn("lost the subscription to address changes; subscribing again", "err", err)
		clock.Sleep(ctx, resubscribeDelay)
	}
	return nil
}

var errSubscribe = errors.New("subscribing to address and link events")

// watcher turns rtnetlink events into callbacks. The kernel sends the same event for a new address and for a
// renewal, so the watcher tracks which addresses exist.
type watcher struct {
	m       *Manager
	changed func(links bool)
	known   map[addrKey]bool
}

type addrKey struct {
	index  int
	prefix netip.Prefix
}

// runSubscription subscribes, resynchronizes, and handles events until an error occurs.
func (w *watcher) runSubscription(ctx context.Context, bufferSize int) error {
	sock, err := subscribe(w.m.ns, bufferSize)
	if err != nil {
		return fmt.Errorf("%w: %w", errSubscribe, err)
	}
	defer sock.Close()
	stop := context.AfterFunc(ctx, sock.Close) // interrupts Receive
	defer stop()

	if err := w.loadKnown(); err != nil {
		return err
	}
	w.changed(true)
	for {
		events, sender, err := sock.Receive()
		if err != nil {
			return fmt.Errorf("reading address and link events: %w", err)
		}
		if sender.Pid != rtnl.PidKernel {
			continue
		}
		for _, event := range events {
			w.handleEvent(event)
		}
	}
}

// subscribe opens a socket that receives both address and link events, in order. The library's AddrSubscribe and
// LinkSubscribe are not used, because they do not wrap the ENOBUFS error that signals lost events.
func subscribe(ns nl.Namespace, bufferSize int) (sock *rtnl.NetlinkSocket, err error) {
	err = ns.Do(func() (err error) {
		sock, err = rtnl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
		return err
	})
	if err != nil {
		return nil, err
	}
	if err := sock.SetReceiveBufferSize(bufferSize, true); err != nil {
		_ = sock.SetReceiveBufferSize(bufferSize, false) // without CAP_NET_ADMIN, rmem_max applies
	}
	return sock, nil
}

// loadKnown records the current addresses. It must run after subscribing, so that no change is missed.
func (w *watcher) loadKnown() error {
	table, err := w.m.rtnl.addresses()
	if err != nil {
		return err
	}
	w.known = map[addrKey]bool{}
	for _, a := range table.all {
		w.known[addrKey{a.index, a.prefix}] = true
	}
	return nil
}

// handleEvent calls changed unless the event is only a renewal.
func (w *watcher) handleEvent(event syscall.NetlinkMessage) {
	switch event.Header.Type {
	case unix.RTM_NEWADDR:
		a, ok := parseAddr(event.Data)
		key := addrKey{a.index, a.prefix}
		if ok && !w.known[key] {
			w.known[key] = true
			w.changed(false)
		}
	case unix.RTM_DELADDR:
		if a, ok := parseAddr(event.Data); ok {
			delete(w.known, addrKey{a.index, a.prefix})
			w.changed(false)
		}
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		w.changed(true)
	}
}
