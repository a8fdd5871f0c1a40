package address

import (
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/internal/testutil"
)

// online is what an address that serves looks like to who runs it.
type online struct{}

func (online) Snapshot() reconcile.Resource {
	return reconcile.Resource{State: cluster.StateOnline, Running: true}
}
func (online) Refresh() {}

// The kernel has one lock for all changes of addresses, and the driver of a network card may hold it for seconds. The
// act loop must go on meanwhile: else the gate closes, and the supervisor kills services.
func TestAKernelThatChangesNoAddressHoldsNothingUp(t *testing.T) {
	a, _, _ := newAddress(t)
	a.Filter.Configure(true, true, 0)
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	k := Renewer{VIPs: a.VIPs, Filter: a.Filter, Clock: clock.Now, Log: a.Log, Go: tasks.Go}
	const lease = 5 * time.Minute // longer than that of the start
	begun, locked := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(locked) })
	defer release()
	tasks.Go(func() {
		a.VIPs.Sweep(func(netip.Prefix) bool { // a change of addresses that takes long
			select {
			case <-begun:
			default:
				close(begun)
			}
			<-locked
			return true
		})
	})
	<-begun
	kept := make(chan struct{})
	tasks.Go(func() {
		k.Renew([]Managed{{Address: a, Runner: online{}, LeaseExpiry: clock.Now().Add(lease), Owned: true, Wanted: true}})
		close(kept)
	})
	select {
	case <-kept:
	case <-time.After(5 * time.Second):
		t.Error("the act loop waits for the kernel")
	}
	release()
	testutil.EventuallySucceeds(t, "the lifetime is renewed", func() error {
		if held, err := a.VIPs.Held(); err != nil || len(held) != 1 || held[0].Valid < lease/2 {
			return fmt.Errorf("%v, %v", held, err)
		}
		return nil
	})
}

// lateDrain is a drain that says when it begins.
type lateDrain struct {
	Drain
	begun chan struct{}
}

func (d lateDrain) HandOver(uint64) bool { close(d.begun); return true }
func (lateDrain) IsDraining() bool       { return false }
func (lateDrain) Close()                 {}

// A drain sets a lifetime of minutes. A renewal that reached the kernel after it would leave seconds, and the address
// would go from under its open connections.
func TestADrainBeginsAfterTheLastRenewal(t *testing.T) {
	a, _, _ := newAddress(t)
	a.Filter.Configure(true, true, 0)
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	drain := lateDrain{begun: make(chan struct{})}
	a.Drain = drain
	var renew func()
	k := Renewer{VIPs: a.VIPs, Filter: a.Filter, Clock: clock.Now, Log: a.Log, Go: func(f func()) { renew = f }}
	k.Renew([]Managed{{Address: a, Runner: online{}, LeaseExpiry: clock.Now().Add(time.Minute), Owned: true, Wanted: true}})
	if renew == nil {
		t.Fatal("no renewal is on its way")
	}
	stopped := make(chan error)
	go func() { stopped <- a.Stop(t.Context(), 1) }()
	select {
	case <-drain.begun:
		t.Error("the drain has begun before the renewal")
	case <-time.After(100 * time.Millisecond):
	}
	renew()
	if err := <-stopped; err != nil {
		t.Error(err)
	}
	<-drain.begun
}
