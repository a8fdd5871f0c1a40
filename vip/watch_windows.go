package vip

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/windows"

	"hacluster/internal/clock"
)

// lookAgain is how often the tables are read without a notification. A notification is only a hint.
const lookAgain = time.Second

// Watch calls changed when an address was added or removed, or an interface has changed (links), until ctx ends; then
// it returns nil. It begins with a call for both. changed is called from one goroutine and should not block. Renewals
// are not reported. An error means that the subscription failed.
func (m *Manager) Watch(ctx context.Context, changed func(links bool)) error {
	news, stop, err := subscribe()
	if err != nil {
		return err
	}
	defer stop()
	last, err := m.Snapshot()
	if err != nil {
		return err
	}
	changed(true)
	tick := time.NewTicker(lookAgain)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-news:
		case <-tick.C:
		}
		now, err := m.Snapshot()
		if err != nil {
			m.log.Warn("watching addresses and interfaces", "err", err)
			continue
		}
		if links, addrs := differ(last, now); links || addrs {
			changed(links)
		}
		last = now
	}
}

// differ reports what is not the same at two moments, lifetimes aside.
func differ(last, now Snapshot) (links, addrs bool) {
	links = !maps.EqualFunc(last.links, now.links, func(a, b kernelLink) bool {
		return a.name == b.name && a.flags == b.flags
	})
	addrs = !slices.EqualFunc(last.addrs.all, now.addrs.all, func(a, b kernelAddr) bool {
		return a.index == b.index && a.prefix == b.prefix
	})
	return links, addrs
}

// listeners get a hint at each notification of Windows.
var listeners struct {
	sync.Mutex
	all map[chan struct{}]bool
}

// notified is what Windows calls. It is made once, because a callback is never freed.
var notified = sync.OnceValue(func() uintptr {
	return windows.NewCallback(func(_, _, _ uintptr) uintptr {
		listeners.Lock()
		defer listeners.Unlock()
		for c := range listeners.all { // order-free
			clock.Wake(c)
		}
		return 0
	})
})

// subscribe returns a channel that gets a hint when an address or an interface may have changed.
func subscribe() (news chan struct{}, stop func(), err error) {
	news = make(chan struct{}, 1)
	var addresses, interfaces windows.Handle
	if err := windows.NotifyUnicastIpAddressChange(windows.AF_UNSPEC, notified(), nil, false, &addresses); err != nil {
		return nil, nil, fmt.Errorf("asking for notifications about addresses: %w", err)
	}
	if err := windows.NotifyIpInterfaceChange(windows.AF_UNSPEC, notified(), nil, false, &interfaces); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("asking for notifications about interfaces: %w", err),
			windows.CancelMibChangeNotify2(addresses))
	}
	listeners.Lock()
	defer listeners.Unlock()
	if listeners.all == nil {
		listeners.all = map[chan struct{}]bool{}
	}
	listeners.all[news] = true
	return news, func() {
		windows.CancelMibChangeNotify2(addresses)
		windows.CancelMibChangeNotify2(interfaces)
		listeners.Lock()
		defer listeners.Unlock()
		delete(listeners.all, news)
	}, nil
}
