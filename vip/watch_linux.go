package vip

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"time"

	rtnl "github.com/vishvananda/netlink/nl"
	"golang.org/x/sys/unix"

	"hacluster/internal/clock"
	"hacluster/vip/internal/nl"
)

// watchBuffer holds the events of a busy moment. After an overflow the watch resynchronises.
const watchBuffer = 1 << 20

// watchRetry is the pause before a broken subscription is opened again.
const watchRetry = 200 * time.Millisecond

// Watch calls changed when an address was added or removed, or something about an interface may have changed (links),
// until ctx ends; then it returns nil. It begins with a call for both, and makes another one whenever events were lost:
// a caller that reads the state on each call never misses a change. changed is called from one goroutine and should not
// block. Renewals are not reported. An error means that the first subscription failed.
func (m *Manager) Watch(ctx context.Context, changed func(links bool)) error {
	return (&watch{m: m, changed: changed}).until(ctx, watchBuffer)
}

// until subscribes repeatedly until ctx ends.
func (w *watch) until(ctx context.Context, buffer int) error {
	for first := true; ctx.Err() == nil; first = false {
		err := w.run(ctx, buffer)
		if ctx.Err() != nil {
			return nil
		}
		if first && errors.Is(err, errSubscribe) {
			return err
		}
		if errors.Is(err, unix.ENOBUFS) {
			continue // after an overflow there is no need to wait
		}
		w.m.log.Warn("address watch interrupted: subscribing again", "err", err)
		clock.Sleep(ctx, watchRetry)
	}
	return nil
}

var errSubscribe = errors.New("subscribing to address and link events")

// watch distinguishes a new address from a renewed one.
type watch struct {
	m       *Manager
	changed func(links bool)
	addrs   map[addrKey]bool
}

type addrKey struct {
	index  int
	prefix netip.Prefix
}

// run is one subscription, from its resync to its error.
func (w *watch) run(ctx context.Context, buffer int) error {
	f, err := subscribe(w.m.ns, buffer)
	if err != nil {
		return fmt.Errorf("%w: %w", errSubscribe, err)
	}
	stop := context.AfterFunc(ctx, func() { f.Close() }) // ends the wait
	defer func() {
		if stop() {
			f.Close()
		}
	}()
	if err := w.load(); err != nil {
		return err
	}
	w.changed(true)
	buf := make([]byte, eventsMost)
	for err == nil {
		var n int
		if n, err = f.Read(buf); err == nil {
			err = nl.EachMessage(buf[:n], w.event)
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	return fmt.Errorf("reading address and link events: %w", err)
}

// eventsMost is the greatest length of a datagram of events.
const eventsMost = 64 << 10

// subscribe opens a socket that receives the events. It is read into one buffer, which the socket of package netlink
// does not support.
func subscribe(ns nl.Namespace, buffer int) (f *os.File, err error) {
	err = ns.Do(func() error {
		sock, err := rtnl.Subscribe(unix.NETLINK_ROUTE, unix.RTNLGRP_LINK, unix.RTNLGRP_IPV4_IFADDR, unix.RTNLGRP_IPV6_IFADDR)
		if err != nil {
			return err
		}
		defer sock.Close()
		if err := sock.SetReceiveBufferSize(buffer, true); err != nil {
			_ = sock.SetReceiveBufferSize(buffer, false) // without CAP_NET_ADMIN: up to the allowed size
		}
		fd, err := unix.FcntlInt(uintptr(sock.GetFd()), unix.F_DUPFD_CLOEXEC, 0)
		if err != nil {
			return err
		}
		// refuses messages from other processes: netlink(7)
		if err := unix.Connect(fd, &unix.SockaddrNetlink{Family: unix.AF_NETLINK}); err != nil {
			return errors.Join(err, unix.Close(fd))
		}
		f = os.NewFile(uintptr(fd), "address and link events") // not blocking, like the original descriptor
		return nil
	})
	return f, err
}

// load stores the present addresses as known. It runs after the subscription, so no change is missed in between.
func (w *watch) load() error {
	all, err := w.m.route.addresses()
	if err != nil {
		return err
	}
	w.addrs = map[addrKey]bool{}
	for _, a := range all.all {
		w.addrs[addrKey{a.index, a.prefix}] = true
	}
	return nil
}

// event reports one message of the kernel if it may contain a change.
func (w *watch) event(h nl.Header, data []byte) error {
	switch h.Kind {
	case unix.RTM_NEWADDR, unix.RTM_DELADDR:
		a, ok := parseAddr(data)
		key, added := addrKey{a.index, a.prefix}, h.Kind == unix.RTM_NEWADDR
		if !ok || added && w.addrs[key] { // a renewal
			return nil
		}
		if delete(w.addrs, key); added {
			w.addrs[key] = true
		}
		w.changed(false)
	case unix.RTM_NEWLINK, unix.RTM_DELLINK:
		w.changed(true)
	}
	return nil
}
