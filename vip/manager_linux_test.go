//go:build integration

package vip

import (
	"bufio"
	"context"
	"errors"
	"log/slog"
	"net/netip"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/vip/viptest"
)

func TestAddAndRemoveAreIdempotentAndReadBack(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	for _, s := range w.specs() {
		for range 3 {
			viptest.Must(t, w.m1.Add(s, 10*time.Minute))
		}
		if ok, err := w.m1.Present(s); !ok || err != nil {
			t.Errorf("Present(%s) = %v, %v after Add", s, ok, err)
		}
		if !w.HasAddress(w.N1, s.Address) {
			t.Errorf("%s is not on the node after Add", s)
		}
	}
	held, err := w.m1.Held()
	viptest.Must(t, err)
	for _, s := range w.specs() {
		i := slices.IndexFunc(held, func(h Held) bool { return h.Address == s.hostPrefix() })
		if i < 0 || len(held) != 2 {
			t.Fatalf("Held = %v, want two with %s", held, s.hostPrefix())
		}
		if h := held[i]; h.Interface != "eth0" || h.Valid < 9*time.Minute || h.Valid > 10*time.Minute {
			t.Errorf("Held %+v, want eth0 with about 10m left", h)
		}
	}
	for _, s := range w.specs() {
		for range 3 {
			viptest.Must(t, w.m1.Remove(s))
		}
		if ok, err := w.m1.Present(s); ok || err != nil || w.HasAddress(w.N1, s.Address) {
			t.Errorf("Present(%s) = %v, %v after Remove", s, ok, err)
		}
	}
}

func TestAddressIsNeitherTentativeNorPrimaryNorRouted(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	routes := func() string { return w.IP(w.N1, "route") + w.IP(w.N1, "-6", "route") }
	before := routes()
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, 10*time.Second))
		line := w.IP(w.N1, "-o", "addr", "show", "to", s.Address.Addr().String())
		for _, bad := range []string{"tentative", "dadfailed", "secondary"} {
			if strings.Contains(line, bad) {
				t.Errorf("%s is %s: %s", s, bad, line)
			}
		}
		if !strings.Contains(line, "deprecated") {
			t.Errorf("%s has a preferred lifetime: %s", s, line)
		}
	}
	if got := routes(); got != before {
		t.Errorf("routes changed by Add:\n%s\nbefore:\n%s", got, before)
	}
	// If the VIP were a secondary, deleting the primary would delete it too (promote_secondaries is 0 by
	// default).
	w.IP(w.N1, "addr", "del", "198.18.0.1/24", "dev", "eth0")
	if ok, err := w.m1.Present(w.v4); !ok || err != nil {
		t.Errorf("Present = %v, %v after the primary was deleted", ok, err)
	}
}

func TestSourceAddressSelectionNeverUsesTheVIP(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, 30*time.Second))
	}
	// The primary is deleted and added again, as a DHCP client does: the VIP is now the first address of the interface.
	w.IP(w.N1, "addr", "del", "198.18.0.1/24", "dev", "eth0")
	w.IP(w.N1, "addr", "add", "198.18.0.1/24", "dev", "eth0")
	w.IP(w.N1, "-6", "addr", "del", "fd00:18::1/64", "dev", "eth0")
	w.IP(w.N1, "-6", "addr", "add", "fd00:18::1/64", "dev", "eth0", "nodad")
	w.IP(w.N1, "route", "add", "default", "via", "198.18.0.3")
	w.IP(w.N1, "-6", "route", "add", "default", "via", "fd00:18::3")
	for to, want := range map[string]string{
		"198.18.0.3": "198.18.0.1", "198.19.7.7": "198.18.0.1", "fd00:18::3": "fd00:18::1", "fd00:19::7": "fd00:18::1",
	} {
		if got := w.IP(w.N1, "route", "get", to); !strings.Contains(got, " src "+want+" ") {
			t.Errorf("source for %s: want %s, got %s", to, want, got)
		}
	}
}

// oneSecondLifetime is rounded down to 1 s. The rest may pass before the system call without causing ErrLifetime.
const oneSecondLifetime = 1990 * time.Millisecond

// expiryLimit is when an address with a lifetime of 1 s must be gone. The kernel rounds its timer by up to 250 ms.
const expiryLimit = 1350 * time.Millisecond

func TestKernelRemovesTheAddressAtTheEndOfItsLifetime(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	for _, s := range w.specs() {
		var took []time.Duration
		for range 3 {
			start := time.Now()
			viptest.Must(t, w.m1.Add(s, oneSecondLifetime))
			testutil.Eventually(t, "the kernel removes "+s.String(), func() bool {
				ok, err := w.m1.Present(s)
				viptest.Must(t, err)
				return !ok
			})
			took = append(took, time.Since(start))
		}
		t.Logf("lifetime 1s of %s ended after %v", s, took)
		// A busy machine can only lengthen a measurement.
		if shortest := slices.Min(took); shortest < 900*time.Millisecond || shortest > expiryLimit {
			t.Errorf("lifetime 1s of %s ended after %v, want 0.9s to %v", s, took, expiryLimit)
		}
	}
}

// This pins a known weakness (see "Address lifetimes" in DESIGN.md): the kernel checks lifetimes at most once
// per second, and adding any address triggers a check.
func TestForeignInsertionDelaysTheKernelByLessThanASecond(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	start := time.Now()
	viptest.Must(t, w.m1.Add(w.v4, oneSecondLifetime))
	time.Sleep(800 * time.Millisecond)
	w.IP(w.N1, "addr", "add", "198.18.0.200/32", "dev", "eth0")
	inserted := time.Now()
	testutil.EventuallyWithin(t, expiryLimit, "the kernel removes the address",
		func() bool { return !w.HasAddress(w.N1, w.v4.Address) })
	t.Logf("lifetime 1s ended after %v, %v after a foreign insertion", time.Since(start), time.Since(inserted))
}

func TestLifetimeBelowASecondIsRefused(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	if err := w.m1.Add(w.v4, 999*time.Millisecond); !errors.Is(err, ErrLifetime) {
		t.Errorf("Add with 999ms: %v, want ErrLifetime", err)
	}
	if w.HasAddress(w.N1, w.v4.Address) {
		t.Error("the address is there after a refused Add")
	}
	viptest.Must(t, w.m1.Add(w.v4, 20*time.Second))
	if err := w.m1.Renew([]Spec{w.v4}, 999*time.Millisecond); !errors.Is(err, ErrLifetime) {
		t.Errorf("Renew with 999ms: %v, want ErrLifetime", err)
	}
	if held, err := w.m1.Held(); err != nil || len(held) != 1 || held[0].Valid < 15*time.Second {
		t.Errorf("Held = %v, %v after a refused Renew: want the old lifetime", held, err)
	}
}

func TestRenewKeepsAndNeverRecreates(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	const lifetime = 4 * time.Second
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, lifetime))
	}
	for start := time.Now(); time.Since(start) < lifetime+time.Second; time.Sleep(100 * time.Millisecond) {
		viptest.Must(t, w.m1.Renew(w.specs(), lifetime))
	}
	for _, s := range w.specs() {
		if !w.HasAddress(w.N1, s.Address) {
			t.Errorf("%s is gone although it was renewed", s)
		}
	}
	w.IP(w.N1, "addr", "del", w.v4.hostPrefix().String(), "dev", "eth0")
	err := w.m1.Renew(w.specs(), time.Minute)
	if !errors.Is(err, ErrGone) || !strings.Contains(err.Error(), w.v4.Address.String()) ||
		strings.Contains(err.Error(), w.v6.Address.String()) {
		t.Errorf("Renew after the IPv4 address was deleted: %v, want ErrGone for it only", err)
	}
	if w.HasAddress(w.N1, w.v4.Address) {
		t.Error("Renew created the address again")
	}
	if held, err := w.m1.Held(); err != nil || len(held) != 1 || held[0].Valid <= lifetime {
		t.Errorf("Held = %v, %v: want the other address renewed all the same", held, err)
	}
}

// If the address disappears between the check and the renewal, only the kernel can prevent its recreation.
func TestKernelRejectsRenewalOfMissingAddress(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	var seen []kernelAddr
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, 10*time.Second))
		copies, err := w.m1.findCopies(s.Address.Addr())
		viptest.Must(t, err)
		seen = append(seen, copies...)
	}
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Remove(s))
	}
	w.m1.changeMu.Lock()
	errs := w.m1.setLifetimes(seen, clock.Now().Add(10*time.Second))
	w.m1.changeMu.Unlock()
	if len(errs) != 2 || !errors.Is(errs[0], ErrGone) || !errors.Is(errs[1], ErrGone) {
		t.Errorf("setLifetimes = %v, want ErrGone for both", errs)
	}
	for _, s := range w.specs() {
		if w.HasAddress(w.N1, s.Address) {
			t.Errorf("the renewal created %s", s)
		}
	}
	if w.m1.noCreateUnsupported {
		t.Error("this kernel seems to refuse guarded renewals of addresses that are there")
	}
}

// A future kernel may reject the no-create flag for existing addresses. Renewals must then continue without
// it.
func TestRenewalFallsBackWithoutNoCreateFlag(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	for _, s := range w.specs() {
		viptest.Must(t, w.m1.Add(s, 5*time.Second))
		copies, err := w.m1.findCopies(s.Address.Addr())
		viptest.Must(t, err)
		w.m1.changeMu.Lock()
		err = w.m1.retryRejectedRenewal(copies[0], clock.Now().Add(30*time.Second))
		w.m1.changeMu.Unlock()
		viptest.Must(t, err)
		viptest.Must(t, w.m1.Renew([]Spec{s}, 40*time.Second))
	}
	held, err := w.m1.Held()
	if err != nil || len(held) != 2 || held[0].Valid < 35*time.Second || held[1].Valid < 35*time.Second ||
		!w.m1.noCreateUnsupported {
		t.Errorf("Held = %v, %v, want both renewed to 40s without the guard", held, err)
	}
}

func TestFrozenHolderLosesTheAddressAndDoesNotBringItBack(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	holder := w.startHolder(w.N1, oneSecondLifetime.String())
	viptest.Must(t, holder.cmd.Process.Signal(unix.SIGSTOP))
	testutil.EventuallyWithin(t, expiryLimit, "the kernel removes both addresses", func() bool {
		return !w.HasAddress(w.N1, w.v4.Address) && !w.HasAddress(w.N1, w.v6.Address)
	})
	viptest.Must(t, holder.cmd.Process.Signal(unix.SIGCONT))
	for line := range holder.lines {
		if line == "gone" {
			break
		}
	}
	for _, s := range w.specs() {
		if w.HasAddress(w.N1, s.Address) {
			t.Errorf("%s came back after the thaw", s)
		}
	}
}

// A process that is paused between reading the clock and the system call sets a lifetime for an expired
// lease.
func TestLateAddAndRenewalAreUndone(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	viptest.Must(t, w.m1.Add(w.v4, 30*time.Second))
	copies, err := w.m1.findCopies(w.v4.Address.Addr())
	viptest.Must(t, err)

	w.m1.rtnl.mu.Lock() // simulates the pause
	armed := make(chan []error)
	deadline := clock.Now().Add(3 * time.Second)
	go func() { armed <- w.m1.setLifetimes(copies, deadline) }()
	time.Sleep(3100 * time.Millisecond) // past the deadline
	w.m1.rtnl.mu.Unlock()
	if errs := <-armed; !errors.Is(errors.Join(errs...), ErrLate) {
		t.Errorf("a late renewal: %v, want ErrLate", errs)
	}
	if w.HasAddress(w.N1, w.v4.Address) {
		t.Error("the address is there after a late renewal")
	}

	link, err := w.m1.Resolve(w.v4)
	viptest.Must(t, err)
	viptest.Must(t, w.m1.Add(w.v4, 30*time.Second))
	if err := w.m1.verifyAdded(w.v4, link, clock.Now()); !errors.Is(err, ErrLate) {
		t.Errorf("a late Add: %v, want ErrLate", err)
	}
	if w.HasAddress(w.N1, w.v4.Address) {
		t.Error("the address is there after a late Add")
	}
}

func TestLeftoversOfAKilledHolderAreSwept(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.IP(w.N1, "addr", "add", "198.18.0.77/24", "dev", "eth0") // a foreign address
	holder := w.startHolder(w.N1, "60s")
	viptest.Must(t, holder.cmd.Process.Kill())
	_ = holder.cmd.Wait() // reports the kill
	kept, err := w.m1.Sweep(func(p netip.Prefix) bool { return p.Addr() == w.v4.Address.Addr() })
	viptest.Must(t, err)
	if len(kept) != 1 || kept[0].Address != w.v6.hostPrefix() || kept[0].Interface != "eth0" {
		t.Errorf("Sweep keeping IPv4 removed %v, want %s", kept, w.v6.hostPrefix())
	}
	swept, err := w.m1.Sweep(func(netip.Prefix) bool { return false })
	if err != nil || len(swept) != 1 || swept[0].Address != w.v4.hostPrefix() {
		t.Errorf("Sweep removed %v, %v, want %s", swept, err, w.v4.hostPrefix())
	}
	if held, err := w.m1.Held(); err != nil || len(held) != 0 {
		t.Errorf("Held = %v, %v after Sweep", held, err)
	}
	if !strings.Contains(w.IP(w.N1, "addr"), "198.18.0.77/24") || !strings.Contains(w.IP(w.N1, "addr"), "198.18.0.1/24") {
		t.Error("Sweep removed an address that is not ours")
	}
}

func TestAddressMovesWhenItsInterfaceIsChanged(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	viptest.Must(t, w.m1.Add(w.v4, 10*time.Second))
	w.IP(w.N1, "link", "add", "other0", "type", "veth", "peer", "name", "other1")
	w.IP(w.N1, "addr", "add", "198.18.0.9/24", "dev", "other0")
	s := w.v4
	s.Interface = "other0"
	viptest.Must(t, w.m1.Add(s, 10*time.Second))
	held, err := w.m1.Held()
	if err != nil || len(held) != 1 || held[0].Interface != "other0" {
		t.Errorf("Held = %v, %v, want it on other0 only", held, err)
	}
}

// An address with the label but without a lifetime is still managed, and Renew restores the lifetime.
func TestLabelAloneMarksIPv4AddressAsManaged(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.IP(w.N1, "addr", "add", w.v4.hostPrefix().String(), "dev", "eth0", "label", "eth0:had")
	held, err := w.m1.Held()
	if err != nil || len(held) != 1 || held[0].Valid != Forever {
		t.Fatalf("Held = %v, %v, want one forever", held, err)
	}
	viptest.Must(t, w.m1.Renew([]Spec{w.v4}, 10*time.Second))
	if held, err = w.m1.Held(); err != nil || len(held) != 1 || held[0].Valid > 10*time.Second {
		t.Errorf("Held = %v, %v after Renew", held, err)
	}
	viptest.Must(t, w.m1.Remove(w.v4))
}

// With a configured interface, no missing subnet reveals that the node could not hold the VIP.
func TestResolveRejectsInterfaceWithoutIPv6(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	w.v6.Interface = "eth0"
	w.IP(w.N1, "-6", "addr", "flush", "dev", "eth0")
	_, err := w.m1.Resolve(w.v6)
	viptest.Must(t, err)

	w.In(w.N1, func() error { return os.WriteFile("/proc/sys/net/ipv6/conf/eth0/disable_ipv6", []byte("1"), 0) })
	if _, err := w.m1.Resolve(w.v6); !errors.Is(err, ErrNoInterface) {
		t.Errorf("got %v, want ErrNoInterface", err)
	}
}

// holder is a helper process that holds both VIPs.
type holder struct {
	cmd   *exec.Cmd
	lines chan string
}

func (w *fixture) startHolder(ns, lifetime string) holder {
	w.T.Helper()
	exe, err := os.Executable()
	viptest.Must(w.T, err)
	cmd := exec.Command("ip", "netns", "exec", ns, exe, "-test.run=^TestHolderProcess$")
	cmd.Env = append(os.Environ(), "HAD_VIP_HOLD="+lifetime)
	out, err := cmd.StdoutPipe()
	viptest.Must(w.T, err)
	viptest.Must(w.T, cmd.Start())
	w.T.Cleanup(func() { _ = cmd.Process.Kill(); _ = cmd.Wait() })
	lines := make(chan string, 16)
	go func() {
		defer close(lines)
		for sc := bufio.NewScanner(out); sc.Scan(); {
			lines <- sc.Text()
		}
	}()
	if line := <-lines; line != "held" {
		w.T.Fatalf("the holder says %q", line)
	}
	return holder{cmd, lines}
}

// TestHolderProcess is the helper process that startHolder runs.
func TestHolderProcess(t *testing.T) {
	lifetime, err := time.ParseDuration(os.Getenv("HAD_VIP_HOLD"))
	if err != nil {
		return
	}
	m, err := Open(slog.New(slog.DiscardHandler))
	viptest.Must(t, err)
	specs := []Spec{{Address: netip.MustParsePrefix("198.18.0.100/24")},
		{Address: netip.MustParsePrefix("fd00:18::100/64")}}
	for _, s := range specs {
		viptest.Must(t, m.Add(s, lifetime))
	}
	os.Stdout.WriteString("held\n")
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for ctx.Err() == nil {
		if err := m.Renew(specs, lifetime); errors.Is(err, ErrGone) {
			os.Stdout.WriteString("gone\n")
		} else {
			viptest.Must(t, err)
		}
		time.Sleep(50 * time.Millisecond)
	}
}

func TestResolveReadsKernelState(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	for _, s := range w.specs() {
		l, err := w.m1.Resolve(s)
		if err != nil || l.Name != "eth0" || !l.Up || !l.Carrier || !l.InSubnet || l.MAC.String() != w.MAC(w.N1) {
			t.Errorf("Resolve(%s) = %+v, %v", s, l, err)
		}
	}
	_, err := w.m1.Resolve(Spec{Group: "web", Resource: "ip", Address: mustPrefix("198.19.0.9/24")})
	want := "finding the interface of VIP 198.19.0.9/24 (web/ip): no matching network interface: no interface has an address in " +
		"198.19.0.0/24. Available interfaces: eth0 (198.18.0.1/24, fd00:18::1/64). Correct the address or set interface = \"...\""
	if err == nil || err.Error() != want {
		t.Errorf("got  %v\nwant %s", err, want)
	}
}

func TestRemovalIsReadBack(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	other := w.open(w.N1)
	add := func() error { return other.Add(w.v4, time.Minute) }
	viptest.ExpectReadBack(t, add, func() error { return w.m1.Remove(w.v4) }, "still assigned")
	viptest.ExpectReadBack(t, add, func() error {
		_, err := w.m1.Sweep(func(netip.Prefix) bool { return false })
		return err
	}, "still assigned")
}

func TestDescribe(t *testing.T) {
	w := newFixture(t)
	if err := w.m1.Add(w.v4, time.Minute); err != nil {
		t.Fatal(err)
	}
	text, err := w.m1.Describe()
	if err != nil {
		t.Fatal(err)
	}
	t.Log(text)
	for _, want := range []string{w.v4.Address.Addr().String() + "/32  managed by had, expires in ", "\nlo  ", " on "} {
		if !strings.Contains("\n"+text, want) {
			t.Errorf("no %q in\n%s", want, text)
		}
	}
}

// The library's socket timeout also expires while the process is paused. That must not fail the request.
func TestLibraryRequestIsRetriedAfterTimeout(t *testing.T) {
	t.Parallel()
	w := newFixture(t)
	timedOut := false
	err := w.m1.rtnl.withHandle(func(h *netlink.Handle) error {
		if !timedOut {
			timedOut = true
			return unix.EAGAIN
		}
		link, err := h.LinkByName("eth0")
		if err == nil && link.Attrs().HardwareAddr.String() != w.MAC(w.N1) {
			t.Error("the new socket is in the wrong namespace")
		}
		return err
	})
	viptest.Must(t, err)
}
