//go:build release

package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/core/catalog"
	"hacluster/test/lab"
)

// httpLoad sends concurrent requests for one path and records their results.
type httpLoad struct {
	path      string
	wantBytes int64 // Expected size of a response. Zero accepts any size.
	client    *http.Client
	workers   sync.WaitGroup

	mu      sync.Mutex
	done    int
	failed  []string
	slowest time.Duration
}

// startLoad requests path at each interval until stop is closed. If persistentConns is zero, each request
// uses a new connection. Otherwise that many workers send sequential requests over keep-alive connections.
func (c *Cluster) startLoad(ctx context.Context, path string, wantBytes int64, interval time.Duration, persistentConns int,
	stop <-chan struct{}) *httpLoad {
	dial := func(ctx context.Context, network, addr string) (conn net.Conn, err error) {
		err = c.Lab.Client().Do(func() (err error) {
			conn, err = (&net.Dialer{}).DialContext(ctx, network, addr)
			return err
		})
		return conn, err
	}
	l := &httpLoad{path: path, wantBytes: wantBytes, client: &http.Client{Timeout: 20 * time.Second,
		Transport: &http.Transport{DialContext: dial, DisableKeepAlives: persistentConns == 0, MaxIdleConnsPerHost: persistentConns}}}
	url := "http://" + netip.AddrPortFrom(c.VIP.Addr(), Port).String() + path
	for range max(persistentConns, 1) {
		l.workers.Go(func() {
			tick := time.NewTicker(interval)
			defer tick.Stop()
			for {
				select {
				case <-stop:
					return
				case <-tick.C:
				}
				if persistentConns > 0 {
					l.recordRequest(ctx, url)
				} else {
					l.workers.Go(func() { l.recordRequest(ctx, url) })
				}
			}
		})
	}
	return l
}

func (l *httpLoad) recordRequest(ctx context.Context, url string) {
	started := time.Now()
	err := l.get(ctx, url)
	l.mu.Lock()
	defer l.mu.Unlock()
	l.done++
	l.slowest = max(l.slowest, time.Since(started))
	if err != nil {
		l.failed = append(l.failed, err.Error())
	}
}

// get sends one request and checks the status and size of the response.
func (l *httpLoad) get(ctx context.Context, url string) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, url, nil)
	if err != nil {
		return err
	}
	resp, err := l.client.Do(req)
	if err != nil {
		return err
	}
	defer resp.Body.Close()

	// Spread a download over 3 seconds, so that it spans a switchover.
	const chunks = 128
	var size int64
	for size < l.wantBytes {
		n, err := io.CopyN(io.Discard, resp.Body, min(l.wantBytes-size, l.wantBytes/chunks))
		if err != nil {
			return err
		}
		size += n
		time.Sleep(3 * time.Second / chunks)
	}
	rest, err := io.Copy(io.Discard, resp.Body)
	if err != nil {
		return err
	}
	size += rest
	wrongSize := l.wantBytes > 0 && size != l.wantBytes
	if resp.StatusCode != http.StatusOK || wrongSize {
		return fmt.Errorf("status %s, %d bytes", resp.Status, size)
	}
	return nil
}

func (l *httpLoad) expectNoFailures(t *testing.T) {
	l.workers.Wait()
	l.mu.Lock()
	defer l.mu.Unlock()
	t.Logf("%-9s %5d requests, %d failed, the longest took %s", l.path, l.done, len(l.failed),
		l.slowest.Round(time.Millisecond))
	if len(l.failed) > 0 || l.done == 0 {
		t.Errorf("%s: %d of %d failed: %v", l.path, len(l.failed), l.done, l.failed[:min(len(l.failed), 3)])
	}
}

// The group moves back and forth during short requests, keep-alive connections, slow responses and long
// downloads. No request may fail or be truncated.
func TestSwitchoverUnderLoadFailsNoRequest(t *testing.T) {
	profile := strings.Split(*timingFlag, ",")[0]
	for name, v := range map[string]struct {
		o     Options
		moves int // Multiplied by -e2e.n.
	}{
		"IPv4": {Options{Timing: profile}, 10},
		"IPv6": {Options{Timing: profile, IPv6: true}, 3},
		"fast": {Options{Timing: "fast"}, 3},
	} {
		// A pause of 180 ms expires a lease of the fast profile, and CI machines have such pauses. Run it
		// only on request.
		if name == "fast" && *repeatFlag == 1 && !strings.Contains(*timingFlag, "fast") {
			continue
		}
		v.o.Service = *serviceFlag
		t.Run(name, func(t *testing.T) { testSwitchoversUnderLoad(t, v.o, v.moves**repeatFlag) })
	}
}

func testSwitchoversUnderLoad(t *testing.T, o Options, moves int) {
	c, ctx := startTestCluster(t, o)
	since := time.Now()
	short, err := c.Lab.StartClient(lab.ClientOptions{Target: netip.AddrPortFrom(c.VIP.Addr(), Port),
		Timeout: 5 * time.Second})
	if err != nil {
		t.Fatal(err)
	}
	short.Mark()
	stop := make(chan struct{})
	loads := []*httpLoad{c.startLoad(ctx, "/", 0, 10*time.Millisecond, 4, stop)}
	loads = append(loads, c.startLoad(ctx, "/big", bigFileSize, 500*time.Millisecond, 0, stop))
	slow := "/slow"
	if o.Service == "tomcat" {
		slow = lab.TomcatSlowPath
	}
	loads = append(loads, c.startLoad(ctx, slow, 0, 200*time.Millisecond, 0, stop))
	from, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	first := from
	for i := range moves {
		if err := c.waitSteady(ctx, time.Now()); err != nil {
			t.Fatal(err)
		}
		if err := c.drainTo(ctx, OtherMember(from)); err != nil {
			t.Fatalf("move %d: %v", i, err)
		}
		from = OtherMember(from)
		if err := c.waitUntil(ctx, "a connection is drained", func() (bool, string) {
			st, err := c.Status(ctx)
			if err != nil {
				return false, err.Error()
			}
			note, _ := MainGroup(st).FindNote(catalog.NoteConnectionsDraining)
			return note.Args["node"] == OtherMember(from), fmt.Sprint(MainGroup(st).Notes)
		}); err != nil {
			t.Error(err)
		}
	}
	close(stop)
	for _, l := range loads {
		l.expectNoFailures(t)
	}
	end := time.Now()
	if err := c.waitUntil(ctx, "short requests have ended",
		func() (bool, string) { return short.IsSettled(end), "" }); err != nil {
		t.Error(err)
	}
	r, err := short.Report(since)
	if err != nil || r.Failed > 0 || r.OK == 0 {
		t.Errorf("short requests: %s, %v", r, err)
	}
	if r.P99 > 500*time.Millisecond {
		t.Errorf("one in a hundred short requests took over %s: SYN packets are dropped during the switchover", r.P99)
	}
	t.Logf("short: %s, max %s", r, r.Max.Round(time.Millisecond))
	out, err := c.MeasureSplitBrain(Outcome{Fault: fmt.Sprintf("%d moves from %s", moves, first)}, "gate", since)
	t.Logf("%s: two nodes answered for %s", out.Fault, out.SplitBrain)
	if err != nil || out.Violation() != "" {
		t.Errorf("%s, %v", out.Violation(), err)
	}
	for _, l := range loads {
		l.client.CloseIdleConnections()
	}
	c.waitDrainEvent(ctx, t)
}

// drainTo moves the main group with connection draining. It retries, because a busy machine can cause an
// election.
func (c *Cluster) drainTo(ctx context.Context, node string) error {
	return c.waitUntil(ctx, "the move is accepted", func() (bool, string) {
		out, err := c.Hactl(ctx, "witness", "group", "move", Group, "--to", node, "--drain-timeout", "20s")
		if st, serr := c.Status(ctx); serr == nil && MainGroup(st).Owner == node && MainGroup(st).State == "online" {
			return true, ""
		}
		return err == nil && strings.Contains(out, "can continue on "+OtherMember(node)), fmt.Sprint(out, err)
	})
}

// clientConn is a keep-alive HTTP connection from the client to the VIP.
type clientConn struct {
	net.Conn
	reader *bufio.Reader
}

func (c *Cluster) dialVIP(ctx context.Context) (*clientConn, error) {
	var conn net.Conn
	err := c.Lab.Client().Do(func() (err error) {
		conn, err = (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, "tcp",
			netip.AddrPortFrom(c.VIP.Addr(), Port).String())
		return err
	})
	return &clientConn{conn, bufio.NewReader(conn)}, err
}

// get sends a request and returns the name of the node that responded.
func (conn *clientConn) get(limit time.Duration) (string, error) {
	if err := conn.SetDeadline(time.Now().Add(limit)); err != nil {
		return "", err
	}
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: e2e\r\n\r\n"); err != nil {
		return "", err
	}
	resp, err := http.ReadResponse(conn.reader, nil)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	node, _, _ := strings.Cut(strings.TrimPrefix(string(body), "node="), " ")
	return node, err
}

// Either node loses power, or the agents restart, while the old owner's connections are draining. Connections
// to a surviving node must continue, connections to a dead node must be reset, and there must be no split
// brain.
func TestNodeFailureDuringConnectionDrain(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{})
	since := time.Now()
	for _, lost := range []string{"the new owner", "the old owner", "an agent, which starts again"} {
		if err := c.WaitReady(ctx); err != nil {
			t.Fatal(err)
		}
		from, err := c.Owner(ctx)
		if err != nil {
			t.Fatal(err)
		}
		old, err := c.dialVIP(ctx)
		if err != nil {
			t.Fatal(err)
		}
		defer old.Close()
		if got, err := old.get(5 * time.Second); err != nil || got != from {
			t.Fatalf("%q, %v, want %s", got, err, from)
		}
		if err := c.drainTo(ctx, OtherMember(from)); err != nil {
			t.Fatal(err)
		}
		mark := c.Client.Mark()
		if err := c.waitUntil(ctx, "the new owner answers",
			func() (bool, string) { return c.Client.AnsweredBy(OtherMember(from), mark), c.describeGroup(ctx) }); err != nil {
			t.Fatal(err)
		}
		if got, err := old.get(5 * time.Second); err != nil || got != from {
			t.Errorf("%s: before it, the open connection is answered by %q, %v", lost, got, err)
		}
		switch lost {
		case "the new owner":
			mark = c.Client.Mark()
			if err := c.Lab.Node(OtherMember(from)).PowerCut(); err != nil {
				t.Fatal(err)
			}
			if err := c.waitUntil(ctx, from+" answers again", func() (bool, string) {
				return c.Client.AnsweredBy(from, mark), c.describeGroup(ctx)
			}); err != nil {
				t.Error(err)
			}
			if got, err := old.get(5 * time.Second); err != nil || got != from {
				t.Errorf("%s is lost: the open connection is answered by %q, %v", lost, got, err)
			}
			err = c.PowerOn(OtherMember(from))
		case "the old owner":
			if err := c.Lab.Node(from).PowerCut(); err != nil {
				t.Fatal(err)
			}
			cut := time.Now()
			if got, err := old.get(15 * time.Second); !errors.Is(err, unix.ECONNRESET) {
				t.Errorf("%s is lost: the open connection got %q, %v, want a reset", lost, got, err)
			}
			t.Logf("the connection of the dead node was reset after %s", time.Since(cut).Round(time.Millisecond))
			err = c.PowerOn(from)
		default:
			err = errors.Join(c.RestartAgent(from), c.RestartAgent(OtherMember(from)))
			if got, err := old.get(5 * time.Second); err != nil || got != from {
				t.Errorf("agents started again: the open connection is answered by %q, %v", got, err)
			}
			if err := c.WaitReady(ctx); err != nil {
				t.Error(err)
			}
			if got, err := old.get(5 * time.Second); err != nil || got != from {
				t.Errorf("agents are back: the open connection is answered by %q, %v", got, err)
			}
			old.Close()
			c.waitDrainEvent(ctx, t)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	out, err := c.MeasureSplitBrain(Outcome{Fault: "a node is lost in a drain"}, "gate", since)
	if err != nil || out.Violation() != "" {
		t.Errorf("%s, %v", out.Violation(), err)
	}
}

// Connections that are still open at the drain timeout must be reset. The event must count only those with a request.
func TestDrainTimeoutResetsConnections(t *testing.T) {
	t.Parallel()
	c, ctx := startTestCluster(t, Options{})
	from, err := c.Owner(ctx)
	if err != nil {
		t.Fatal(err)
	}
	old, err := c.dialVIP(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer old.Close()
	if got, err := old.get(5 * time.Second); err != nil || got != from {
		t.Fatalf("%q, %v, want %s", got, err, from)
	}
	busy, err := c.dialVIP(ctx)
	if err != nil {
		t.Fatal(err)
	}
	defer busy.Close()
	if _, err := io.WriteString(busy, "POST / HTTP/1.1\r\n"); err != nil { // This request never ends.
		t.Fatal(err)
	}

	started := time.Now()
	if out, err := c.Hactl(ctx, "witness", "group", "move", Group, "--to", OtherMember(from), "--drain-timeout",
		"2s"); err != nil || !strings.Contains(out, "for up to 2s") {
		t.Fatalf("%q, %v", out, err)
	}
	if err := old.SetDeadline(time.Now().Add(10 * time.Second)); err != nil {
		t.Fatal(err)
	}
	_, err = old.reader.ReadByte()
	took := time.Since(started)
	if !errors.Is(err, unix.ECONNRESET) || took < 1500*time.Millisecond {
		t.Errorf("the connection ended after %s: %v, want a reset after 2s", took, err)
	}
	if record := c.waitDrainEvent(ctx, t); !strings.Contains(record, " 1 were cut") {
		t.Errorf("record %q", record)
	}
	if err := c.WaitReady(ctx); err != nil {
		t.Fatal(err)
	}
	if out, err := c.Hactl(ctx, "witness", "group", "move", Group, "--to", from, "--drain-timeout", "0"); err != nil ||
		strings.Contains(out, "connections") {
		t.Errorf("without a drain: %q, %v", out, err)
	}
}

// waitDrainEvent waits until connection draining has finished, and returns the text of the event that reports
// it.
func (c *Cluster) waitDrainEvent(ctx context.Context, t *testing.T) string {
	t.Helper()
	record := ""
	err := c.waitUntil(ctx, "the record of the drain", func() (bool, string) {
		st, err := c.Status(ctx)
		if err != nil {
			return false, err.Error()
		}
		_, draining := MainGroup(st).FindNote(catalog.NoteConnectionsDraining)
		if st.LastEvent != nil && st.LastEvent.Reason.Rule == "drained" {
			record = st.LastEvent.Reason.Message.String()
		}
		return !draining && record != "", fmt.Sprint(MainGroup(st).Notes, st.LastEvent)
	})
	t.Logf("record: %s", record)
	if err != nil {
		t.Error(err)
	}
	return record
}
