//go:build integration

package address

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
)

var testServer = reconcile.Key{Group: "web", Resource: "tomcat"}

// startFinisher keeps new requests away from the web server. Entries for the history arrive in the channel.
func (b *webFixture) startFinisher(now clock.Clock) (*Finisher, chan cluster.Step) {
	var tasks sync.WaitGroup
	steps := make(chan cluster.Step, 1)
	f := NewFinisher(FinisherConfig{Forwarder: b.Stack.Forwarder, Conns: b.Stack.Conns, Clock: now, Log: slog.New(slog.DiscardHandler),
		Tasks: &tasks, Wake: func() {}, Record: func(s cluster.Step) { steps <- s },
		WebPorts: func(reconcile.Key) []netip.AddrPort { return b.webPorts() }})
	f.Sync(b.T.Context(), []reconcile.Key{testServer})
	b.T.Cleanup(tasks.Wait)
	return f, steps
}

func awaitFinish(t *testing.T, f *Finisher) {
	t.Helper()
	testutil.Eventually(t, "the requests have finished", func() bool { return f.States()[testServer] == reconcile.FinishDone })
}

func (b *webFixture) awaitRequests(count int32) {
	testutil.Eventually(b.T, "the server has the requests", func() bool { return b.requests.Load() == count })
}

// awaitBlock returns when the kernel drops new requests.
func (b *webFixture) awaitBlock() {
	testutil.Eventually(b.T, "new requests are kept away", func() bool {
		set, _ := exec.Command("ip", "netns", "exec", b.ServerNS, "nft", "list set inet had-finish ports4").Output()
		return strings.Contains(string(set), " . 80 ")
	})
}

// No client repeats the first request of a connection, and Apache's graceful stop would wait 20 s for that request.
func TestFinisherLetsClientThatHasJustConnectedSendItsRequest(t *testing.T) {
	t.Parallel()
	b := newWebFixture(t)
	late, began := b.dialTLS(), b.now()
	f, _ := b.startFinisher(func() time.Time { return began.Add(time.Duration(b.skipped.Load())) })
	testutil.Eventually(t, "new connections are kept away", func() bool { return !b.CanDialPort(80, 300*time.Millisecond) })

	if err := readResponse(post(late, "/", "")); err != nil {
		t.Error("the request has failed:", err)
	}
	b.advance(firstRequestTime)
	b.awaitBlock()
	b.advance(cluster.MaxFinishTime)
	awaitFinish(t, f)
}

func TestFinisherWaitsForRunningRequestsAndAdmitsNoOthers(t *testing.T) {
	t.Parallel()
	b := newWebFixture(t)
	idle, uploader := b.dialUsed(), b.dialUsed()
	b.requests.Store(0)
	slow := post(b.dialTLS(), "/slow", "") // The session ticket hides that this request is running.
	b.awaitRequests(1)
	f, steps := b.startFinisher(b.now)
	b.awaitBlock()

	post(idle, "/", "")
	upload := strings.Repeat(filler, 8) // Only its last segment has PSH.
	fmt.Fprintf(uploader, "POST / HTTP/1.1\r\nHost: example.org\r\nContent-Length: %d\r\n\r\n%s", len(upload), upload)
	close(b.finish)
	if err := readResponse(slow); err != nil {
		t.Error("the running request has failed:", err)
	}
	awaitFinish(t, f)
	if b.requests.Load() != 1 || len(steps) > 0 {
		t.Errorf("the server has seen %d requests, and %d events report a cut", b.requests.Load(), len(steps))
	}

	f.Sync(t.Context(), nil)
	if err := errors.Join(readResponse(idle), readResponse(uploader)); err != nil {
		t.Error("a request that has waited is not answered after the block:", err)
	}
}

func TestFinisherIgnoresOtherPortsAndUnusedConnections(t *testing.T) {
	t.Parallel()
	b := newWebFixture(t)
	other := b.Dial()
	b.DialPort(80)
	began := b.now()
	f, _ := b.startFinisher(b.now)

	testutil.Eventually(t, "the wait has ended although the other port is busy", func() bool {
		b.AssertAlive(other)
		return f.States()[testServer] == reconcile.FinishDone
	})
	if waited := b.now().Sub(began); waited >= cluster.MaxFinishTime {
		t.Errorf("the wait has run into its limit after %v", waited)
	}
}

// Apache's graceful stop waits for a connection that a browser has opened in advance. New clients would give up meanwhile.
func TestFinisherResetsOnlyUnusedConnections(t *testing.T) {
	t.Parallel()
	b := newWebFixture(t)
	used, unused := b.dialUsed(), b.dialTLS().(*tls.Conn)
	if err := unused.Handshake(); err != nil {
		t.Fatal(err)
	}
	b.requests.Store(0)
	slow := post(b.DialPort(80), "/slow", "")
	b.awaitRequests(1)
	f, _ := b.startFinisher(b.now)

	unused.SetDeadline(time.Now().Add(time.Minute))
	if _, err := unused.Read(make([]byte, 1)); !errors.Is(err, unix.ECONNRESET) {
		t.Error("the unused connection is not reset:", err)
	}
	close(b.finish)
	f.Sync(t.Context(), nil)
	if err := errors.Join(readResponse(slow), readResponse(post(used, "/", ""))); err != nil {
		t.Error("another connection has failed:", err)
	}
}

func TestFinisherCountsOnlyRunningRequestsAsCut(t *testing.T) {
	t.Parallel()
	b := newWebFixture(t)
	b.dialUsed()
	b.requests.Store(0)
	post(b.DialPort(80), "/slow", "")
	post(b.DialPort(80), "/slow", "")
	b.awaitRequests(2)
	f, steps := b.startFinisher(b.now)
	b.awaitBlock()

	b.advance(cluster.MaxFinishTime)
	awaitFinish(t, f)
	if step := <-steps; step.Why.Args["count"] != "2" {
		t.Errorf("event %+v, want 2 cut connections", step)
	}
}

// A browser repeats the request that was reset, so the old owner must not have processed it.
func TestDrainEndsWithoutCuttingRequests(t *testing.T) {
	t.Parallel()
	for _, isLeaving := range []bool{false, true} {
		t.Run(map[bool]string{false: "at its timeout", true: "at a shutdown"}[isLeaving], func(t *testing.T) {
			t.Parallel()
			b := newWebFixture(t)
			b.closesIdle = false
			busy, slow := b.dialUsed(), b.dialUsed()
			b.requests.Store(0)
			timeout := cluster.ShutdownDrainTime
			if isLeaving {
				timeout = 10 * time.Minute
				b.Hurry()
			}
			b.confirmRelease(b.release(1, timeout))
			post(slow, "/slow", "")

			var err error
			var responses int32
			for ; err == nil; responses++ {
				err = readResponse(post(busy, "/", ""))
			}
			if !errors.Is(err, unix.ECONNRESET) || b.requests.Load() != responses { // One is the slow request, and one has failed.
				t.Errorf("error %v after %d attempts, of which the server has seen %d", err, responses, b.requests.Load()-1)
			}

			close(b.finish)
			if err := readResponse(slow); err != nil {
				t.Error("the slow request has failed:", err)
			}
			if r := b.awaitDrainEnd(); r.Cut != 0 {
				t.Errorf("report %+v, want none cut", r)
			}
		})
	}
}

// The server does not see the reset that its client gets instead of a response.
func TestDrainDoesNotWaitForConnectionThatItsClientHasLost(t *testing.T) {
	t.Parallel()
	b := newWebFixture(t)
	c := b.DialPort(80) // It carries too few responses to be closed for being idle.
	b.confirmRelease(b.release(1, 50*time.Minute))

	testutil.Eventually(t, "a request is reset", func() bool {
		time.Sleep(400 * time.Millisecond) // The connection has to be idle between the requests.
		return errors.Is(readResponse(post(c, "/", "")), unix.ECONNRESET)
	})
	if r := b.awaitDrainEnd(); r.Cut != 0 {
		t.Errorf("report %+v, want none cut", r)
	}
}
