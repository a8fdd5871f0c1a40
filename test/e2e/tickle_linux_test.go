//go:build release

package e2e

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/test/lab"
)

// waitingClient is blocked reading from a connection that is idle or has a pending request.
type waitingClient struct {
	kind    string
	conn    *clientConn
	endedAt time.Time
	err     error
}

// wait reads from the connection, and records how and when the read ended.
func (w *waitingClient) wait(limit time.Duration) {
	if w.err = w.conn.SetDeadline(time.Now().Add(limit)); w.err == nil {
		_, w.err = w.conn.reader.ReadByte()
	}
	w.endedAt = time.Now()
}

// waitAcknowledged waits until the server has acknowledged all sent data. Otherwise a retransmission would
// trigger the reset that the test expects from a tickle ACK.
func (conn *clientConn) waitAcknowledged() error {
	raw, err := conn.Conn.(*net.TCPConn).SyscallConn()
	if err != nil {
		return err
	}
	deadline := time.Now().Add(2 * time.Second)
	for {
		var info *unix.TCPInfo
		var infoErr error
		controlErr := raw.Control(func(fd uintptr) {
			info, infoErr = unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		})
		if err := errors.Join(controlErr, infoErr); err != nil {
			return err
		}
		if info.Unacked == 0 {
			return nil
		}
		if time.Now().After(deadline) {
			return fmt.Errorf("%d segments are not acknowledged", info.Unacked)
		}
		time.Sleep(time.Millisecond)
	}
}

// connectWaitingClients opens four connections and completes one request to the node from on each.
func (c *Cluster) connectWaitingClients(ctx context.Context, t *testing.T, from string) (out []*waitingClient) {
	t.Helper()
	for _, kind := range []string{"idle", "slow", "idle", "slow"} {
		conn, err := c.dialVIP(ctx)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		// TCP keepalives would also trigger a reset eventually.
		if err := conn.Conn.(*net.TCPConn).SetKeepAlive(false); err != nil {
			t.Fatal(err)
		}
		if got, err := conn.get(5 * time.Second); err != nil || got != from {
			t.Fatalf("%q, %v, want %s", got, err, from)
		}
		out = append(out, &waitingClient{kind: kind, conn: conn})
	}
	return out
}

// The owner loses power or freezes while clients wait on open connections. Tickle ACKs must reset them within
// a second of the takeover. As a control, clients must keep waiting with reset_connections = false. IPv6 differs only in
// the packet format, so one fault is enough.
func TestTickleACKsResetWaitingClients(t *testing.T) {
	t.Parallel()
	t.Run("IPv4", func(t *testing.T) { testTickleACKs(t, Options{}, "power cut", "node frozen", "power cut, tickle off") })
	t.Run("IPv6", func(t *testing.T) { testTickleACKs(t, Options{IPv6: true}, "power cut") })
}

func testTickleACKs(t *testing.T, o Options, faults ...string) {
	c, ctx := startTestCluster(t, o)
	for _, fault := range faults {
		tickleOff := strings.HasSuffix(fault, "off")
		if tickleOff {
			c.disableTickle(ctx, t)
		}
		if err := c.WaitReady(ctx); err != nil {
			t.Fatal(err)
		}
		from, err := c.Owner(ctx)
		if err != nil {
			t.Fatal(err)
		}
		since := time.Now()
		clients := c.connectWaitingClients(ctx, t, from)
		// The owner sends its connections to its peers once per second. That is not observable, so wait long
		// enough.
		<-time.After(4 * time.Second)
		for _, w := range clients {
			if w.kind == "slow" {
				if _, err := io.WriteString(w.conn, "GET /slow HTTP/1.1\r\nHost: e2e\r\n\r\n"); err != nil {
					t.Fatal(err)
				}
				if err := w.conn.waitAcknowledged(); err != nil {
					t.Fatal(err)
				}
			}
		}
		done := make(chan struct{})
		for _, w := range clients {
			w.conn.reader = bufio.NewReader(w.conn.Conn)
			go func() { w.wait(12 * time.Second); done <- struct{}{} }()
		}
		mark := c.Client.Mark()
		restoreOwner := c.failNode(t, fault, from)
		if err := c.waitUntil(ctx, "the new owner answers",
			func() (bool, string) { return c.Client.AnsweredBy(OtherMember(from), mark), c.describeGroup(ctx) }); err != nil {
			t.Fatal(err)
		}
		takeoverTime := time.Now()
		for range clients {
			<-done
		}
		missed := false
		for _, w := range clients {
			after := w.endedAt.Sub(takeoverTime).Round(time.Millisecond)
			t.Logf("%s, %s: %v, %s after the new owner's first answer", fault, w.kind, w.err, after)
			switch {
			case tickleOff && !errors.Is(w.err, os.ErrDeadlineExceeded):
				t.Errorf("%s, %s: the client got %v without a tickle ACK, so the control has failed", fault, w.kind, w.err)
			case !tickleOff && (!errors.Is(w.err, unix.ECONNRESET) || after > time.Second):
				t.Errorf("%s, %s: the client got %v after %s", fault, w.kind, w.err, after)
				missed = true
			}
		}
		if missed {
			t.Errorf("%s, taken %s after it:\n%s", fault, takeoverTime.Sub(mark).Round(time.Millisecond),
				c.tickleDiagnostics(ctx, OtherMember(from), mark))
		}
		if !tickleOff {
			c.expectTicklesRecorded(ctx, t, from, len(clients))
		}
		if err := restoreOwner(); err != nil {
			t.Fatal(err)
		}
		out, err := c.MeasureSplitBrain(Outcome{Fault: fault}, "gate", since)
		if err != nil || out.Violation() != "" {
			t.Errorf("%s: %s, %v", fault, out.Violation(), err)
		}
	}
}

// tickleDiagnostics returns the new owner's recent log lines and the neighbor tables of the owner and the
// client.
func (c *Cluster) tickleDiagnostics(ctx context.Context, owner string, since time.Time) string {
	log, err := os.ReadFile(c.Supervisor(owner).Log)
	text := fmt.Sprintln(owner, err)
	for line := range strings.Lines(string(log)) {
		stamp, _, _ := strings.Cut(line, " ")
		if stamp, ok := strings.CutPrefix(stamp, "time="); ok && stamp >= since.UTC().Format(time.RFC3339) {
			text += line
		}
	}
	for _, n := range []*lab.Node{c.Lab.Node(owner), c.Lab.Client()} {
		out, err := n.Command(ctx, "ip", "-s", "neigh").CombinedOutput()
		text += fmt.Sprintf("neighbours:\n%s%v\n", out, err)
	}
	return text
}

// failNode freezes a node or cuts its power, and returns a function that restores it.
func (c *Cluster) failNode(t *testing.T, fault, node string) func() error {
	t.Helper()
	n := c.Lab.Node(node)
	if fault == "node frozen" {
		if err := n.FreezeAll(); err != nil {
			t.Fatal(err)
		}
		return n.ThawAll
	}
	if err := n.PowerCut(); err != nil {
		t.Fatal(err)
	}
	return func() error { return c.PowerOn(node) }
}

func (c *Cluster) disableTickle(ctx context.Context, t *testing.T) {
	t.Helper()
	text, err := c.Config()
	if err != nil {
		t.Fatal(err)
	}
	file := c.Lab.Dir() + "/off.toml"
	text = strings.Replace(text, "type = \"address\"\n", "type = \"address\"\nreset_connections = false\n", 1)
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	if err := c.waitUntil(ctx, "the configuration is applied", func() (bool, string) {
		out, err := c.Hactl(ctx, "witness", "apply", file)
		return err == nil, fmt.Sprint(out, err)
	}); err != nil {
		t.Fatal(err)
	}
}

// expectTicklesRecorded checks that the status, the new owner's log and `hactl why` report the number of
// tickled clients.
func (c *Cluster) expectTicklesRecorded(ctx context.Context, t *testing.T, from string, least int) {
	t.Helper()
	n := 0
	if err := c.waitUntil(ctx, "the record says how many were tickled", func() (bool, string) {
		st, err := c.Status(ctx)
		if err != nil {
			return false, err.Error()
		}
		m := MainGroup(st).Move
		if m != nil {
			n = m.Tickled
		}
		return m != nil && m.To == OtherMember(from) && m.Tickled >= least, fmt.Sprintf("%+v", m)
	}); err != nil {
		t.Error(err)
	}
	want := fmt.Sprintf("so that %d clients of the previous owner", n)
	if err := c.waitUntil(ctx, "the log says it", func() (bool, string) {
		log, err := os.ReadFile(c.Supervisor(OtherMember(from)).Log)
		return err == nil && slices.ContainsFunc(strings.Split(string(log), "\n"),
			func(l string) bool { return strings.Contains(l, want) }), want
	}); err != nil {
		t.Error(err)
	}
	if out, err := c.Hactl(ctx, "witness", "why", "--long", Group); err != nil || !strings.Contains(out, fmt.Sprintf("reset %d connection", n)) {
		t.Errorf("hactl why: %s, %v", out, err)
	}
	t.Log(want)
}
