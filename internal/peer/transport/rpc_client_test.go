package transport

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// fakePeer receives the remote end of each dialed connection.
type fakePeer struct {
	conns chan net.Conn
	dials int
}

func newFakePeer() *fakePeer { return &fakePeer{conns: make(chan net.Conn, 8)} }

func (f *fakePeer) dial(context.Context) (net.Conn, error) {
	near, other := net.Pipe()
	f.dials++ // These tests dial sequentially.
	f.conns <- other
	return near, nil
}

// call is like Call, but takes and returns raw frames.
func (l *Client) call(ctx context.Context, peer string, f frame, limit time.Duration) (frame, error) {
	return l.forPeer(peer).call(ctx, f, limit)
}

// readRequests reads n frames from c.
func readRequests(t *testing.T, c net.Conn, n int) []frame {
	r := bufio.NewReader(c)
	var out []frame
	for range n {
		m, _, err := readFrame(r, maxFrameSize)
		if err != nil {
			t.Errorf("reading a question: %v", err)
		}
		out = append(out, m)
	}
	return out
}

func TestResponsesMayArriveOutOfOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakePeer()
		l := &peerClient{dial: f.dial}
		defer l.close()
		var asking sync.WaitGroup
		for i := 1; i <= 3; i++ {
			asking.Go(func() {
				a, err := l.call(t.Context(), frame{Method: strconv.Itoa(i)}, time.Hour)
				if err != nil || string(a.Body) != strconv.Itoa(i)+"00" {
					t.Errorf("question %d: got %s, %v", i, a.Body, err)
				}
			})
		}
		c := <-f.conns
		all := readRequests(t, c, 3)
		for i := range all {
			q := all[len(all)-1-i]
			if err := writeFrame(c, frame{ID: q.ID, Body: json.RawMessage(q.Method + "00")}); err != nil {
				t.Error(err)
			}
		}
		// A response with an unknown ID is ignored.
		if err := writeFrame(c, frame{ID: 999, Body: json.RawMessage("1")}); err != nil {
			t.Error(err)
		}
		asking.Wait()
		if f.dials != 1 {
			t.Errorf("%d connections for one peer", f.dials)
		}
	})
}

func TestRemoteErrorKeepsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakePeer()
		l := &peerClient{dial: f.dial}
		defer l.close()
		go func() {
			c := <-f.conns
			r := bufio.NewReader(c)
			for i := 0; ; i++ {
				m, _, err := readFrame(r, maxFrameSize)
				if err != nil {
					return
				}
				a := frame{ID: m.ID, Body: json.RawMessage("5")}
				if i == 0 {
					a = frame{ID: m.ID, Error: "no"}
				}
				writeFrame(c, a)
			}
		}()
		if _, err := l.call(t.Context(), frame{Method: "hello"}, time.Hour); err == nil || err.Error() != "no" {
			t.Errorf("got %v, want the refusal", err)
		}
		if a, err := l.call(t.Context(), frame{Method: "hello"}, time.Hour); err != nil || string(a.Body) != "5" ||
			f.dials != 1 {
			t.Errorf("after a refusal: %v, %v, %d connections", a, err, f.dials)
		}
	})
}

func TestCallTimeoutCausesReconnect(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakePeer()
		ls := &Client{Dial: func(ctx context.Context, peer string) (net.Conn, error) { return f.dial(ctx) }}
		defer ls.Close()
		read := make(chan error, 1)
		go func() {
			c := <-f.conns
			r := bufio.NewReader(c)
			if _, _, err := readFrame(r, maxFrameSize); err != nil {
				t.Errorf("reading the question: %v", err)
			}
			_, _, err := readFrame(r, maxFrameSize) // The peer never responds.
			read <- err
		}()
		before := time.Now()
		if _, err := ls.call(t.Context(), "b", frame{Method: "hello"},
			300*time.Millisecond); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want a timeout", err)
		}
		if took := time.Since(before); took != 300*time.Millisecond {
			t.Errorf("took %v, want 300ms", took)
		}
		if err := <-read; err == nil {
			t.Error("the connection was kept")
		}
		go func() {
			c := <-f.conns
			m, _, _ := readFrame(bufio.NewReader(c), maxFrameSize)
			writeFrame(c, frame{ID: m.ID, Body: json.RawMessage("9")})
		}()
		if a, err := ls.call(t.Context(), "b", frame{Method: "hello"}, time.Second); err != nil ||
			string(a.Body) != "9" || f.dials != 2 {
			t.Errorf("got %v, %v, %d connections", a, err, f.dials)
		}
	})
}

func TestCanceledCallKeepsConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakePeer()
		l := &peerClient{dial: f.dial}
		defer l.close()
		ctx, cancel := context.WithCancel(t.Context())
		given, kept := make(chan error), make(chan error)
		go func() { _, err := l.call(ctx, frame{Method: "hello"}, time.Hour); given <- err }()
		c := <-f.conns
		first := readRequests(t, c, 1)
		go func() { _, err := l.call(t.Context(), frame{Method: "hello"}, time.Hour); kept <- err }()
		second := readRequests(t, c, 1)
		cancel()
		if err := <-given; !errors.Is(err, context.Canceled) {
			t.Errorf("given up: %v", err)
		}
		writeFrame(c, frame{ID: first[0].ID}) // This call has been canceled.
		writeFrame(c, frame{ID: second[0].ID})
		if err := <-kept; err != nil {
			t.Errorf("kept: %v", err)
		}
	})
}

func TestBrokenConnectionFailsPendingCalls(t *testing.T) {
	for name, breaks := range map[string]func(c net.Conn){
		"closed":  func(c net.Conn) { c.Close() },
		"garbage": func(c net.Conn) { c.Write([]byte("HTTP/1.1 400 Bad Request\r\n\r\n")) },
		"too big": func(c net.Conn) { c.Write([]byte{0xff, 0xff, 0xff, 0xff}) },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				f := newFakePeer()
				l := &peerClient{dial: f.dial}
				defer l.close()
				ends := make(chan error, 3)
				for range 3 {
					go func() { _, err := l.call(t.Context(), frame{Method: "hello"}, time.Hour); ends <- err }()
				}
				c := <-f.conns
				readRequests(t, c, 3)
				go breaks(c)
				for range 3 {
					if err := <-ends; !errors.Is(err, ErrConnectionLost) {
						t.Errorf("got %v, want %v", err, ErrConnectionLost)
					}
				}
			})
		})
	}
}

func TestOnlyRepeatableCallSurvivesBrokenConnection(t *testing.T) {
	for isRepeatable, want := range map[bool]error{true: nil, false: ErrConnectionLost} {
		synctest.Test(t, func(t *testing.T) {
			f := newFakePeer()
			client := &Client{Dial: func(ctx context.Context, _ string) (net.Conn, error) { return f.dial(ctx) }}
			defer client.Close()
			go func() {
				dead := <-f.conns
				readRequests(t, dead, 1)
				dead.Close()
				if isRepeatable {
					c := <-f.conns
					writeFrame(c, frame{ID: readRequests(t, c, 1)[0].ID, Body: json.RawMessage("1")})
				}
			}()

			_, err := Call(t.Context(), client, "peer", Method[int, int]{Name: "hello", Repeatable: isRepeatable}, 0, time.Hour)
			if !errors.Is(err, want) {
				t.Errorf("repeatable %v: got %v, want %v", isRepeatable, err, want)
			}
		})
	}
}

func TestCallTimesOutWhenPeerDoesNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakePeer()
		l := &peerClient{dial: f.dial}
		defer l.close()
		before := time.Now()
		if _, err := l.call(t.Context(), frame{Method: "hello"}, time.Second); err == nil ||
			time.Since(before) > time.Second {
			t.Errorf("a question that nobody read took %s: %v", time.Since(before), err)
		}
	})
}

func TestNextCallRetriesFailedDial(t *testing.T) {
	fails := true
	f := newFakePeer()
	l := &peerClient{dial: func(ctx context.Context) (net.Conn, error) {
		if fails {
			return nil, errors.New("no route")
		}
		return f.dial(ctx)
	}}
	defer l.close()
	if _, err := l.call(t.Context(), frame{}, time.Hour); err == nil || err.Error() != "no route" {
		t.Fatalf("got %v", err)
	}
	fails = false
	go func() {
		c := <-f.conns
		m, _, _ := readFrame(bufio.NewReader(c), maxFrameSize)
		writeFrame(c, frame{ID: m.ID})
	}()
	if _, err := l.call(t.Context(), frame{}, time.Hour); err != nil {
		t.Fatal(err)
	}
}

// The agent's shutdown relies on Close failing pending calls, waiting for the readers and preventing new
// dials.
func TestClientCloseFailsPendingAndNewCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakePeer()
		ls := &Client{Dial: func(ctx context.Context, peer string) (net.Conn, error) { return f.dial(ctx) }}
		ends := make(chan error, 4)
		for i := range 2 {
			go func() {
				_, err := ls.call(t.Context(), fmt.Sprint("peer", i), frame{Method: "hello"}, time.Hour)
				ends <- err
			}()
			readRequests(t, <-f.conns, 1)
		}
		ls.Close()
		for range 2 {
			if err := <-ends; !errors.Is(err, ErrConnectionLost) {
				t.Errorf("got %v, want %v", err, ErrConnectionLost)
			}
		}
		if _, err := ls.forPeer("peer0").call(t.Context(), frame{}, time.Hour); !errors.Is(err, net.ErrClosed) ||
			f.dials != 2 {
			t.Errorf("after close: %v, %d connections", err, f.dials)
		}
	})
}

func TestCloseDiscardsConnectionOfPendingDial(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := newFakePeer()
		l := &peerClient{dial: func(ctx context.Context) (net.Conn, error) { <-ctx.Done(); return f.dial(ctx) }}
		end := make(chan error, 1)
		go func() { _, err := l.call(t.Context(), frame{}, time.Hour); end <- err }()
		synctest.Wait()
		l.close()
		if err := <-end; !errors.Is(err, net.ErrClosed) {
			t.Errorf("got %v", err)
		}
		if _, err := (<-f.conns).Read(make([]byte, 1)); err == nil {
			t.Error("the connection was left open")
		}
	})
}

// A dial calls Conn to find connected nodes that can relay.
func TestCloseDoesNotDeadlockWithDial(t *testing.T) {
	var ls Client
	started := make(chan struct{})
	ls.Dial = func(ctx context.Context, _ string) (net.Conn, error) {
		close(started)
		<-ctx.Done()
		ls.Conn("carrier")
		return nil, ctx.Err()
	}
	var asking sync.WaitGroup
	asking.Go(func() { ls.call(t.Context(), "b", frame{}, time.Hour) })
	<-started
	ls.Close()
	asking.Wait()
}

// A witness with a round-trip time of 80 ms returns after an outage, while heartbeats are already waiting.
func TestClientReconnectsToHighLatencyPeer(t *testing.T) {
	const away, every, limit = 80 * time.Millisecond, 75 * time.Millisecond, 300 * time.Millisecond
	for _, trips := range []time.Duration{2, 3, 6} { // TCP and TLS need two; a relay needs more.
		synctest.Test(t, func(t *testing.T) {
			back := time.Now().Add(time.Second + time.Millisecond)
			var all sync.WaitGroup
			var dials atomic.Int32
			ls := &Client{Dial: func(ctx context.Context, _ string) (net.Conn, error) {
				shaken := time.After(trips * away)
				if time.Now().Before(back) {
					shaken = nil
				}
				select {
				case <-ctx.Done():
					return nil, ctx.Err()
				case <-shaken:
				}
				dials.Add(1)
				near, other := net.Pipe()
				all.Go(func() {
					for r := bufio.NewReader(other); ; {
						q, _, err := readFrame(r, maxFrameSize)
						if err != nil {
							return
						}
						all.Go(func() { time.Sleep(away); writeFrame(other, frame{ID: q.ID}) })
					}
				})
				return near, nil
			}}
			answers := make(chan time.Duration, 100)
			for ; time.Since(back) < time.Second; time.Sleep(every) {
				all.Go(func() {
					if _, err := ls.call(t.Context(), "w", frame{Method: "heartbeat"}, limit); err == nil {
						answers <- time.Since(back)
					}
				})
			}
			ls.Close()
			all.Wait()
			close(answers)
			if first, some := <-answers; !some || first > every+(trips+1)*away || dials.Load() != 1 {
				t.Errorf("%d round trips: %d connections, the first answer after %s", trips, dials.Load(), first)
			}
		})
	}
}

// A compromised witness could keep announcing new addresses and start a large response at each.
func TestClientDropsRemovedPeerAndOversizedResponse(t *testing.T) {
	for name, end := range map[string]func(*Client, net.Conn){
		"it is not listed any more": func(l *Client, _ net.Conn) { l.Retain(map[string]bool{"other": true}) },
		"its answer is long": func(_ *Client, c net.Conn) {
			_ = binary.Write(c, binary.BigEndian, uint32(maxRestrictedFrameSize+1))
		},
	} {
		f := newFakePeer()
		l := &Client{SmallResponses: true, Dial: func(ctx context.Context, _ string) (net.Conn, error) { return f.dial(ctx) }}
		if _, err := l.forPeer("w@1").connect(t.Context()); err != nil {
			t.Fatal(err)
		}
		c := <-f.conns
		c.SetDeadline(time.Now().Add(10 * time.Second))
		end(l, c)
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("%s: %v", name, err)
		}
		l.Close()
	}
}

func TestOnlyUnsolicitedFramesAreRateLimited(t *testing.T) {
	long := strings.Repeat("x", maxRestrictedFrameSize/2)
	for name, tc := range map[string]struct {
		f     frame
		times int
	}{
		"answers": {frame{ID: 1}, 1000},
		"calls":   {frame{ReverseALPN: "raft"}, 1000},
		"padding": {frame{Method: long}, 30},
	} {
		flood := func(t *testing.T) {
			f := newFakePeer()
			l := &peerClient{dial: f.dial}
			defer l.close()
			const asked = 200
			ctx, cancel := context.WithCancel(t.Context())
			for range asked {
				go l.call(ctx, frame{}, time.Hour)
			}
			c := <-f.conns
			readRequests(t, c, asked)
			cancel()
			synctest.Wait()
			send := func(f frame, times int) time.Duration {
				started := time.Now()
				for range times {
					if err := writeFrame(c, f); err != nil {
						t.Fatal(err)
					}
				}
				return time.Since(started)
			}
			if took := send(frame{ReverseALPN: "raft"}, 100) + send(frame{ID: 1, Error: long}, asked); took != 0 {
				t.Errorf("some calls and late answers took %v", took)
			}
			if took := send(tc.f, tc.times); took < time.Second {
				t.Errorf("%d were read in %v", tc.times, took)
			}
		}
		t.Run(name, func(t *testing.T) { synctest.Test(t, flood) })
	}
}

// With two networks, the newest connection may belong to a client that ignores reverse dial requests.
func TestReverseDialIsRequestedOnAllConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s, hello := &Server{Authenticate: func(net.Conn) (string, bool) { return "a", true }}, Method[int, int]{Name: "hello"}
		Handle(s, hello, func(context.Context, string, int) (int, error) { return 0, nil })
		dial := func(context.Context, string) (net.Conn, error) {
			near, far := net.Pipe()
			go s.ServeConn(t.Context(), far)
			return near, nil
		}
		calls := make(chan string, 2)
		for _, links := range []*Client{{Dial: dial, DialReverse: func(peer, _ string) { calls <- peer }}, {Dial: dial}} {
			defer links.Close()
			if _, err := Call(t.Context(), links, "b", hello, 0, time.Second); err != nil {
				t.Fatal(err)
			}
		}
		err := s.RequestReverseDial("a", "lease")
		synctest.Wait()
		if err != nil || len(calls) != 1 {
			t.Errorf("%d calls: %v", len(calls), err)
		}
	})
}
