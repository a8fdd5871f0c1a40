//go:build integration

package address

import (
	"fmt"
	"net/netip"
	"sync"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

// onlineRunner is the Runner of an online VIP.
type onlineRunner struct{}

func (onlineRunner) Snapshot() reconcile.Resource {
	return reconcile.Resource{State: cluster.StateOnline, Running: true}
}
func (onlineRunner) Refresh() {}

// The kernel has one lock for all address changes, which a network driver may hold for seconds. If the
// reconcile loop waited for it, the filter would close and the supervisor would kill services.
func TestRenewDoesNotBlockOnKernel(t *testing.T) {
	a, _, _ := newAddress(t)
	a.cfg.Filter.Configure(true, true, 0)
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	var tasks sync.WaitGroup
	defer tasks.Wait()
	k := Renewer{VIPs: a.cfg.VIPs, Filter: a.cfg.Filter, Clock: clock.Now, Log: a.cfg.Log, Tasks: &tasks}
	const lease = 5 * time.Minute // longer than the lease used by Start
	begun, locked := make(chan struct{}), make(chan struct{})
	release := sync.OnceFunc(func() { close(locked) })
	defer release()
	tasks.Go(func() {
		a.cfg.VIPs.Sweep(func(netip.Prefix) bool { // This blocks all other address changes.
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
		k.Renew([]Managed{{Address: a, Runner: onlineRunner{}, LeaseExpiry: clock.Now().Add(lease), Owned: true, Wanted: true}})
		close(kept)
	})
	select {
	case <-kept:
	case <-time.After(30 * time.Second):
		t.Error("the reconcile loop waits for the kernel")
	}
	release()
	testutil.EventuallySucceeds(t, "the lifetime is renewed", func() error {
		if held, err := a.cfg.VIPs.Held(); err != nil || len(held) != 1 || held[0].Valid < lease/2 {
			return fmt.Errorf("%v, %v", held, err)
		}
		return nil
	})
}

// fakeDrain closes begun when a drain starts.
type fakeDrain struct {
	Drain
	begun chan struct{}
}

func (d fakeDrain) HandOver(uint64) bool { close(d.begun); return true }
func (fakeDrain) IsDraining() bool       { return false }
func (fakeDrain) Close()                 {}

// A drain sets a lifetime of minutes. A renewal that reached the kernel later would cut it to seconds and
// break the open connections.
func TestDrainWaitsForPendingRenewal(t *testing.T) {
	a, _, _ := newAddress(t)
	a.cfg.Filter.Configure(true, true, 0)
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	drain := fakeDrain{begun: make(chan struct{})}
	a.cfg.Drain = drain
	var renew func()
	k := Renewer{VIPs: a.cfg.VIPs, Filter: a.cfg.Filter, Clock: clock.Now, Log: a.cfg.Log, Tasks: taskFunc(func(f func()) { renew = f })}
	k.Renew([]Managed{{Address: a, Runner: onlineRunner{}, LeaseExpiry: clock.Now().Add(time.Minute), Owned: true, Wanted: true}})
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

// taskFunc is a TaskGroup that lets a test decide when a task runs.
type taskFunc func(task func())

func (f taskFunc) Go(task func()) { f(task) }
