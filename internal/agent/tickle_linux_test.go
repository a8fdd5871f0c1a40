package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/api"
	"hacluster/vip"
)

// openIdleConnections opens n connections from the client to the VIP.
func (g *gated) whoWaits(n int) (out []net.Conn) {
	g.t.Helper()
	for range n {
		if err := within(g.client, func() error {
			c, err := net.DialTimeout("tcp4", netip.AddrPortFrom(theVIP.Addr(), 9).String(), 5*time.Second)
			if err == nil {
				out = append(out, c)
				g.t.Cleanup(func() { c.Close() })
			}
			return err
		}); err != nil {
			g.t.Fatal(err)
		}
	}
	return out
}

// startDiscardService accepts connections on both members and never responds.
func (g *gated) silentService() {
	g.t.Helper()
	for _, name := range []string{"a", "b"} {
		var ln net.Listener
		if err := within(nsOf(g.t, name), func() (err error) {
			ln, err = net.Listen("tcp4", ":9")
			return err
		}); err != nil {
			g.t.Fatal(err)
		}
		ctx, end := context.WithCancel(context.Background())
		var served sync.WaitGroup
		g.t.Cleanup(func() { ln.Close(); end(); served.Wait() })
		served.Go(func() {
			for {
				c, err := ln.Accept()
				if err != nil {
					return
				}
				served.Go(func() {
					defer context.AfterFunc(ctx, func() { c.Close() })()
					io.Copy(io.Discard, c)
					c.Close()
				})
			}
		})
	}
}

// waitForKnownConnections waits until a node has received a list of want connections from the owner.
func (g *gated) knows(node string, want int) {
	g.t.Helper()
	g.until(fmt.Sprintf("%s knows of %d connections", node, want), func() error {
		if got, known := g.nodes[node].n.reconciler.vips.tickles.Known()["web/ip"]; got != want || !known && want > 0 {
			return fmt.Errorf("%d, known %v", got, known)
		}
		return nil
	})
}

// connectionLists returns how many connection lists a node has received.
func (g *gated) told(node string) int { return len(g.nodes[node].n.reconciler.vips.tickles.Known()) }

// The standby knows the owner's connections, even after its own restart. When the owner is lost, tickle ACKs
// reset the clients within a second of the takeover, and the record of the move counts them.
func TestClientsOfALostOwnerNotice(t *testing.T) {
	if testing.Short() {
		t.Skip("the full run has it")
	}
	g := newGated(t, `timing = "lan"`)
	g.silentService()
	g.quiet("a")
	waits := g.whoWaits(3)
	g.knows("b", 3)
	if n := g.told("w"); n != 0 {
		t.Errorf("a witness was told %d lists", n)
	}
	waits[2].Close()
	g.knows("b", 2)
	g.nodes["b"].stop()
	g.nodes["b"].start()
	g.knows("b", 2)
	if n := g.told("a"); n != 0 {
		t.Errorf("the owner was told %d lists", n)
	}
	p := g.ping(time.Millisecond)
	defer p.close()
	ends := make(chan time.Time, 2)
	for _, c := range waits[:2] {
		go func() {
			_, err := c.Read(make([]byte, 1))
			if !errors.Is(err, unix.ECONNRESET) {
				t.Errorf("a client got %v", err)
			}
			ends <- time.Now()
		}()
	}
	g.nodes["a"].stop()
	g.answers(p, "b", 1)
	taken := time.Now()
	for range 2 {
		select {
		case at := <-ends:
			t.Logf("a client noticed %v after the first answer of the new owner", at.Sub(taken))
			if at.Sub(taken) > time.Second {
				t.Errorf("a client noticed after %v", at.Sub(taken))
			}
		case <-time.After(3 * time.Second):
			t.Fatal("a client waits on")
		}
	}
	g.until("the record of the move says it", func() error {
		st, err := g.nodes["b"].client.Status(t.Context())
		if err != nil {
			return err
		}
		if m := st.Groups[0].Move; m == nil || m.To != "b" || m.Tickled != 2 {
			return fmt.Errorf("move %+v", m)
		}
		return nil
	})
	// A switchover needs no tickle ACKs, because the old owner resets the connections itself.
	g.nodes["a"].start()
	g.whoWaits(1)
	g.knows("a", 1)
	g.until("a can take it", func() error {
		_, err := g.write(api.MoveRequest{Group: "web", Node: "a"})
		return err
	})
	g.online("a")
	g.until("the move is done", func() error {
		st, err := g.nodes["b"].client.Status(t.Context())
		if err != nil {
			return err
		}
		if m := st.Groups[0].Move; m == nil || m.To != "a" || !m.Done || m.Tickled != 0 {
			return fmt.Errorf("move %+v", m)
		}
		return nil
	})
	tk := g.nodes["a"].n.reconciler.vips.tickles
	if got := tk.Lost(vip.Spec{Group: "web", Resource: "ip", Address: theVIP}, 1<<40); len(got) != 0 {
		t.Errorf("after a planned move %v are taken for clients of a lost owner", got)
	}
}
