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

	"hacluster/internal/base/clock"
)

// pollInterval is how often Watch rereads the tables in case a notification was missed.
const pollInterval = time.Second

// Watch calls changed whenever an address is added, removed or disabled, and with links set whenever an interface
// changes. Renewals are not reported. It also calls changed(true) at the start. changed runs on the calling
// goroutine and should not block.
//
// Watch returns nil when ctx is canceled, or an error if it cannot start.
func (m *Manager) Watch(ctx context.Context, changed func(links bool)) error {
	wake, stop, err := subscribe()
	if err != nil {
		return err
	}
	defer stop()
	last, err := m.Snapshot()
	if err != nil {
		return err
	}
	changed(true)
	tick := time.NewTicker(pollInterval)
	defer tick.Stop()
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-wake:
		case <-tick.C:
		}
		now, err := m.Snapshot()
		if err != nil {
			m.log.Warn("failed to check addresses and interfaces for changes", "err", err)
			continue
		}
		if links, addrs := diffSnapshots(last, now); links || addrs {
			changed(links)
		}
		last = now
	}
}

// diffSnapshots reports whether the interfaces and the addresses differ, ignoring lifetimes.
func diffSnapshots(last, now Snapshot) (links, addrs bool) {
	links = !maps.EqualFunc(last.links, now.links, func(a, b kernelLink) bool {
		return a.name == b.name && a.flags == b.flags
	})
	addrs = !slices.EqualFunc(last.addrs.all, now.addrs.all, func(a, b kernelAddr) bool {
		return a.index == b.index && a.prefix == b.prefix && a.flags == b.flags
	})
	return links, addrs
}

// subscribers holds the channels to wake on each notification from Windows.
var subscribers struct {
	sync.Mutex
	all map[chan struct{}]bool
}

// notifyCallback returns the callback for Windows. It is created once, because Go never frees callbacks.
var notifyCallback = sync.OnceValue(func() uintptr {
	return windows.NewCallback(func(_, _, _ uintptr) uintptr {
		subscribers.Lock()
		defer subscribers.Unlock()
		for c := range subscribers.all { // order-free
			clock.Wake(c)
		}
		return 0
	})
})

// subscribe returns a channel that receives a value when an address or an interface may have changed.
func subscribe() (wake chan struct{}, stop func(), err error) {
	wake = make(chan struct{}, 1)
	var addresses, interfaces windows.Handle
	if err := windows.NotifyUnicastIpAddressChange(windows.AF_UNSPEC, notifyCallback(), nil, false, &addresses); err != nil {
		return nil, nil, fmt.Errorf("subscribing to address changes: %w", err)
	}
	if err := windows.NotifyIpInterfaceChange(windows.AF_UNSPEC, notifyCallback(), nil, false, &interfaces); err != nil {
		return nil, nil, errors.Join(fmt.Errorf("subscribing to interface changes: %w", err),
			windows.CancelMibChangeNotify2(addresses))
	}
	subscribers.Lock()
	defer subscribers.Unlock()
	if subscribers.all == nil {
		subscribers.all = map[chan struct{}]bool{}
	}
	subscribers.all[wake] = true
	return wake, func() {
		windows.CancelMibChangeNotify2(addresses)
		windows.CancelMibChangeNotify2(interfaces)
		subscribers.Lock()
		defer subscribers.Unlock()
		delete(subscribers.all, wake)
	}, nil
}
