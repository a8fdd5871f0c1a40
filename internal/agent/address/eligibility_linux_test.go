//go:build integration

package address

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident/incidenttest"
	"hacluster/internal/core/reconcile"
)

// A link problem is reported for exactly as long as it lasts, whether or not the node holds the VIP.
func TestLinkProblemsMakeNodeIneligible(t *testing.T) {
	a, mine, other := newAddress(t)
	a.cfg.Leases = fakeLeases{heldByLastOwner: true}
	link := func(ns string, args ...string) {
		t.Helper()
		testutil.Run(t, "ip", append([]string{"-n", ns, "link"}, args...)...)
	}
	addr := func(args ...string) {
		t.Helper()
		testutil.Run(t, "ip", append([]string{"-n", mine, "addr"}, args...)...)
	}
	unfit := func(when, want string) {
		t.Helper()
		testutil.EventuallySucceeds(t, when, func() error {
			_, err := a.Status(t.Context())
			if got, _ := a.eligibility.ineligibleReason(clock.Now()); (got == "") != (want == "") || !strings.Contains(got, want) {
				return fmt.Errorf("unfit %q, want %q (%v)", got, want, err)
			}
			return nil
		})
	}
	unfit("nothing is against it", "")
	link(other, "set", "eth0", "down")
	unfit("the cable is out", "interface eth0 has no carrier")
	if err := a.Start(t.Context(), 1); err == nil || !failedAsIneligible(a) {
		t.Errorf("a start without a carrier: %v, ineligible %t", err, failedAsIneligible(a))
	}
	link(other, "set", "eth0", "up")
	unfit("the cable is in", "")
	if !a.eligibility.isFailureResolved() {
		t.Error("the failure is not known to be over")
	}
	addr("del", "198.18.0.1/24", "dev", "eth0")
	unfit("no interface is in the subnet", "no interface has an address in 198.18.0.0/24")
	begun := clock.Now()
	if err := a.Start(t.Context(), 2); err == nil || !failedAsIneligible(a) ||
		clock.Now().Sub(begun) < LinkTimeout {
		t.Errorf("a start without an interface: %v after %v, ineligible %t", err, clock.Now().Sub(begun), failedAsIneligible(a))
	}
	addr("add", "198.18.0.1/24", "dev", "eth0")
	unfit("the interface has its address", "")
	if err := a.Start(t.Context(), 3); err != nil || failedAsIneligible(a) {
		t.Errorf("a start with nothing against it: %v, ineligible %t", err, failedAsIneligible(a))
	}
	link(other, "set", "eth0", "down")
	unfit("the cable is out where it is held", "interface eth0 has no carrier")
	if st, err := a.Status(t.Context()); err != nil || !st.Failed || !failedAsIneligible(a) {
		t.Errorf("%+v, %v, ineligible %t", st, err, failedAsIneligible(a))
	}
}

// An administrator may add a second interface to the subnet or create a bridge, and a DHCP lease may be lost.
// The VIP stays where it works, follows its subnet, and fails if the subnet is gone.
func TestVIPFollowsSubnet(t *testing.T) {
	a, mine, _ := newAddress(t)
	addr := func(args ...string) {
		t.Helper()
		testutil.Run(t, "ip", append([]string{"-n", mine, "addr"}, args...)...)
	}
	status := func(when, detail string, running bool) {
		t.Helper()
		st, err := a.Status(t.Context())
		if err != nil || st.Running != running || st.Failed || !strings.Contains(st.Detail, detail) {
			t.Errorf("%s: %+v, %v", when, st, err)
		}
	}
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	testutil.Run(t, "ip", "-n", mine, "link", "add", "eth1", "type", "veth", "peer", "name", "far")
	testutil.Run(t, "ip", "-n", mine, "link", "set", "far", "up")
	testutil.Run(t, "ip", "-n", mine, "link", "set", "eth1", "up")
	addr("add", "198.18.0.9/24", "dev", "eth1")
	status("two interfaces fit", "eth0; once released, the virtual IP cannot be added to this node again: ", true)
	addr("del", "198.18.0.1/24", "dev", "eth0")
	status("the subnet has moved", "assigned to eth0, but its subnet is on eth1", false)
	if !a.IsOrphaned() {
		t.Error("it counts as gone while it is here")
	}
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	status("after the start", "on eth1", true)
	addr("del", "198.18.0.9/24", "dev", "eth1")
	if st, err := a.Status(t.Context()); err == nil {
		t.Errorf("at once it counts as %+v", st)
	}
	testutil.EventuallySucceeds(t, "it fails", func() error {
		if st, err := a.Status(t.Context()); err != nil || !st.Failed || !failedAsIneligible(a) {
			return fmt.Errorf("%+v, %v", st, err)
		}
		return nil
	})
}

// A briefly missing interface, as during networkctl reconfigure, is not a failure.
func TestStartWaitsForInterface(t *testing.T) {
	a, mine, _ := newAddress(t)
	a.cfg.Leases = fakeLeases{heldByLastOwner: true}
	if _, err := a.Status(t.Context()); err != nil { // A runner checks the status before every start.
		t.Fatal(err)
	}
	testutil.Run(t, "ip", "-n", mine, "addr", "flush", "dev", "eth0")
	started := make(chan error)
	go func() { started <- a.Start(t.Context(), 1) }()
	testutil.EventuallySucceeds(t, "the start waits", func() error {
		a.eligibility.mu.Lock()
		defer a.eligibility.mu.Unlock()
		if !a.eligibility.linkMissing {
			return errors.New("it has not looked")
		}
		return nil
	})
	if why, _ := a.eligibility.ineligibleReason(clock.Now()); why != "" {
		t.Errorf("a moment without an interface is told as %q", why)
	}
	testutil.Run(t, "ip", "-n", mine, "addr", "add", "198.18.0.1/24", "dev", "eth0")
	if err := <-started; err != nil {
		t.Error(err)
	}
}

func TestFailureClearsWhenConflictEnds(t *testing.T) {
	a, _, other := newAddress(t)
	a.cfg.Leases = fakeLeases{heldByLastOwner: false}
	woken := make(chan struct{}, 9)
	a.cfg.Wake = func() { woken <- struct{}{} }
	testutil.Run(t, "ip", "-n", other, "addr", "add", testVIP.String(), "dev", "eth0")
	if err := a.Start(t.Context(), 1); err == nil {
		t.Fatal("started")
	}
	failed := reconcile.Resource{State: cluster.StateFailed}
	if lr := a.AddEligibility(failed); !strings.Contains(lr.Ineligible, "in use by ") || !lr.AddressConflict ||
		!failedAsIneligible(a) {
		t.Errorf("%+v", lr)
	}
	time.Sleep(conflictProbeInterval + 2*ConflictTimeout) // The next probe still finds the other machine.
	if a.TakeCauseResolved() || a.AddEligibility(failed).Ineligible == "" || len(woken) != 0 {
		t.Fatal("the machine that has the address is forgotten")
	}
	testutil.Run(t, "ip", "-n", other, "addr", "del", testVIP.String(), "dev", "eth0")
	testutil.Eventually(t, "the end of the conflict wakes the agent", func() bool { return len(woken) > 0 })
	if !a.TakeCauseResolved() || a.TakeCauseResolved() || a.AddEligibility(failed).Ineligible != "" {
		t.Errorf("left of it: %+v", a.AddEligibility(failed))
	}
}

// This happens when network cards swap names in a reboot.
func TestInterfaceMismatchWarning(t *testing.T) {
	a, _, _ := newAddress(t)
	for name, want := range map[string]int{"eth0": 0, "lo": 1} {
		a.cfg.Spec.Interface = name
		if _, err := a.Status(t.Context()); err != nil || len(incidenttest.Lines(t, a.Conditions())) != want {
			t.Errorf("on %s: %q, %v", name, incidenttest.Lines(t, a.Conditions()), err)
		}
	}
}

func TestOnlineVIPWaitsForCarrier(t *testing.T) {
	a, _, other := newAddress(t)
	if err := a.Start(t.Context(), 1); err != nil {
		t.Fatal(err)
	}
	testutil.Run(t, "ip", "-n", other, "link", "set", "eth0", "down")
	testutil.EventuallySucceeds(t, "the carrier is lost", func() error {
		if link, err := a.cfg.VIPs.Resolve(a.cfg.Spec); err != nil || link.Carrier {
			return errors.Join(err, errors.New("not yet"))
		}
		return nil
	})
	for _, delay := range []time.Duration{time.Hour, 0} {
		a.cfg.Carrier = fixedCarrierDelay(delay)
		st, err := a.Status(t.Context())
		why, _ := a.eligibility.ineligibleReason(a.cfg.Clock())
		if want := delay == 0; err != nil || !st.Running || st.Failed != want || (why != "") != want {
			t.Errorf("with a delay of %v: %+v, unfit %q, %v", delay, st, why, err)
		}
	}
}

type fixedCarrierDelay time.Duration

func (d fixedCarrierDelay) CarrierDelay() time.Duration { return time.Duration(d) }

func failedAsIneligible(a *Address) bool {
	a.eligibility.mu.Lock()
	defer a.eligibility.mu.Unlock()
	return a.eligibility.causedFailure
}
