package hold

import (
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

var (
	testService = netip.MustParseAddrPort("198.18.0.100:443")
	testStart   = time.Unix(1000, 0)
	holdRequest = request{Held: []netip.AddrPort{testService}}
)

// addClient lets a client wait that has sent data at testStart, and returns a function that reports whether it still waits.
func addClient(t *testing.T, h *holder, data []byte) (isWaiting func() bool) {
	t.Helper()
	ends, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { unix.Close(ends[0]) })
	if _, err := unix.Write(ends[0], data); err != nil {
		t.Fatal(err)
	}
	h.add(&client{fd: ends[1], service: testService, since: testStart, upstream: -1})
	return func() bool {
		_, err := unix.Read(ends[0], make([]byte, 1))
		return err == unix.EAGAIN
	}
}

func TestBrowsersReconnectAndOthersWaitUntilTheHoldEnds(t *testing.T) {
	h := newHolder(holderPorts{})
	h.handle(holdRequest, testStart)
	browser, other := addClient(t, h, clientHello(65037)), addClient(t, h, clientHello(4000))

	for _, step := range []struct {
		after, remaining time.Duration
		browser, other   bool
		counts           Counts
	}{
		{27 * time.Second, 93 * time.Second, true, true, Counts{Waiting: 2}},
		{28 * time.Second, 92 * time.Second, false, true, Counts{Waiting: 1}},
		{119 * time.Second, time.Second, false, true, Counts{Waiting: 1}},
		{120 * time.Second, 0, false, false, Counts{Reset: 1}},
		{121 * time.Second, 0, false, false, Counts{}},
	} {
		r := h.handle(holdRequest, testStart.Add(step.after))
		if browser() != step.browser || other() != step.other || r.Counts[testService.Addr()] != step.counts || r.Remaining[testService] != step.remaining {
			t.Errorf("after %s: the browser waits: %t, the other client: %t, reply %+v; want %+v", step.after, browser(), other(), r, step)
		}
	}
}

func TestHolderWithoutAgentEndsWithTheHold(t *testing.T) {
	h := newHolder(holderPorts{})
	h.handle(holdRequest, testStart)
	if h.isFinished(testStart) {
		t.Error("the holder exits while the rule sends it connections")
	}
	isWaiting, end := addClient(t, h, []byte("GET")), testStart.Add(maxHoldTime)
	if h.sweep(end); isWaiting() || !h.isFinished(end) {
		t.Error("the holder outlasts the hold")
	}
}

func TestAgentMapsOnlyForeignClientsToOpenPorts(t *testing.T) {
	open := []netip.AddrPort{testService}
	for client, want := range map[string]bool{"198.18.0.3": true, "127.0.0.1": false, "127.8.8.8": false, "0.0.0.0": false,
		"198.18.0.100": false, "::1": false, "::ffff:127.0.0.1": false, "fd00::3": false} {
		if got := (join{Client: netip.MustParseAddr(client), Service: testService}).isAllowed(open); got != want {
			t.Errorf("%s: allowed %t, want %t", client, got, want)
		}
	}
	if (join{Client: netip.MustParseAddr("198.18.0.3"), Service: netip.AddrPortFrom(testService.Addr(), 22)}).isAllowed(open) {
		t.Error("a join to a port that is not open is allowed")
	}
}
