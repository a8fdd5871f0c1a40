//go:build integration

package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/core/reconcile"
	"hacluster/internal/manage/api"
	"hacluster/resources/driver"
)

// A group is not released until the resources of its previous configuration are known to have stopped (S2).
func TestReleaseWaitsForRetiredResources(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	d.advance(d.raft.State().Policy.GroupWaitDelay) // the preferred owners never appear
	d.reportHealthy()
	d.controller.RunOnce(t.Context())
	gs := d.raft.State().Groups["web"]
	if gs.Owner != "a" {
		t.Fatalf("owner %q", gs.Owner)
	}
	runs := filepath.Join(t.TempDir(), "runs") // the old service counts as running while this file exists
	if err := os.WriteFile(runs, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	snapshot := func(name string) reconcile.Resource {
		for _, r := range d.reconciler.runners.Active() {
			if r.Resource().Name == name {
				return r.Snapshot()
			}
		}
		return reconcile.Resource{}
	}
	apply := func(config string) {
		t.Helper()
		if _, err := d.Node.backend.Applier.Apply(t.Context(), api.ApplyRequest{Config: config}); err != nil {
			t.Fatal(err)
		}
		d.reconciler.runPass()
	}
	d.reconciler.runPass() // applies the first configuration
	config := d.raft.State().ConfigText
	apply(config + fmt.Sprintf("\n[[group.resource]]\nname = \"former\"\ntype = \"script\"\nstart = [\"/bin/true\"]\n"+
		"stop = [\"/bin/false\"]\nstatus = [\"/bin/sh\", \"-c\", \"test -e %s || exit 3\"]\n", runs))
	testutil.EventuallySucceeds(t, "it is known to run", func() error {
		if lr := snapshot("former"); lr.State != cluster.StateOnline {
			return fmt.Errorf("%+v", lr)
		}
		return nil
	})
	apply(config)
	d.commit(cluster.Proposal{Command: cluster.SetGroupAdmin{Group: "web", Offline: true}})
	d.commit(cluster.Proposal{Command: cluster.Release{Group: "web", Epoch: gs.Epoch}})
	testutil.EventuallySucceeds(t, "what is configured now is offline", func() error {
		d.reconciler.runPass()
		if got := snapshot("svc").State; got != cluster.StateOffline {
			return errors.New("it is " + string(got))
		}
		return nil
	})
	d.reconciler.runPass()
	if r := d.leases.Reports.Get(d.id.Name).Content().Groups["web"]; r.Released != 0 || !r.Holding {
		t.Errorf("released while the retired service runs: %+v", r)
	}
	if err := os.Remove(runs); err != nil {
		t.Fatal(err)
	}
	testutil.EventuallySucceeds(t, "the group is released after the retired service has stopped", func() error {
		d.advance(100 * time.Millisecond) // an unconfirmed kill is retried after a delay
		for _, s := range d.reconciler.runners.Retiring() {
			s.Refresh()
		}
		d.reconciler.runPass()
		if d.leases.Reports.Get(d.id.Name).Content().Groups["web"].Released != gs.Epoch {
			return errors.New("not yet")
		}
		return nil
	})
}

// Go timers stop during a suspend, so a separate alarm must wake the agent when its lease expires (S1).
func TestLeaseExpiryWakesReconciler(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	d.mu.Lock()
	d.now = clock.Now()
	d.mu.Unlock()
	d.leases.Step(lease.HeartbeatRequested{})
	select {
	case <-d.waker.wakeups: // discard the wakeup caused by the new lease
	default:
	}
	end := d.clock().Add(d.leases.Remaining())
	select {
	case <-d.waker.wakeups:
	case <-time.After(ioTimeout):
		t.Fatal("the lease has ended, and nothing woke the agent")
	}
	if now := clock.Now(); now.Before(end) {
		t.Errorf("woken %v before the end of the lease", end.Sub(now))
	}
}

// An agent whose supervisor has died kills its exclusive resources, which may take long. It must not restart
// them meanwhile, because no supervisor would stop them (S1, S2). The simulator found this case.
func TestAbandonedAgentStartsNothing(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	d.leases.Abandon()
	if next, end := d.reconciler.runPass(), d.clock().Add(d.leases.Remaining()); !next.Equal(end) {
		t.Errorf("acts again in %v, want the end of the lease in %v", next.Sub(d.clock()), end.Sub(d.clock()))
	}
}

// A start that is in progress when an abandoned agent kills its resources must not outlive the agent (S2).
// The simulator found this case.
func TestAbandonedAgentKillsLateStart(t *testing.T) {
	t.Parallel()
	d := newSteppedNode(t)
	d.reconciler.runPass()
	specs := d.deadline.exclusiveResources()
	if len(specs) != 1 {
		t.Fatalf("exclusive: %v", specs)
	}
	svc, err := driver.New(specs[0], d.log)
	if err != nil {
		t.Fatal(err)
	}
	d.leases.Abandon()
	if err := svc.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	d.closeOnce()
	if st, err := svc.Status(t.Context()); err != nil || st.Running {
		t.Errorf("%+v, %v", st, err)
	}
}
