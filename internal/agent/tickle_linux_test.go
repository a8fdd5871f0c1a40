//go:build integration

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

	"hacluster/internal/manage/api"
	"hacluster/vip"
)

// openIdleConnections opens n connections from the client to the VIP.
func (g *vipCluster) openIdleConnections(n int) (out []net.Conn) {
	g.t.Helper()
	for range n {
		if err := inNetns(g.client, func() error {
			c, err := silentDialer.Dial("tcp4", netip.AddrPortFrom(testVIP.Addr(), 9).String())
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
func (g *vipCluster) startDiscardService() {
	g.t.Helper()
	for _, name := range []string{"a", "b"} {
		var ln net.Listener
		if err := inNetns(netnsName(g.t, name), func() (err error) {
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
func (g *vipCluster) waitForKnownConnections(node string, want int) {
	g.t.Helper()
	g.waitFor(fmt.Sprintf("%s knows of %d connections", node, want), func() error {
		if got, known := g.nodes[node].agent.vips.tickles.ClientCounts()["web/ip"]; got != want || !known && want > 0 {
			return fmt.Errorf("%d, known %v", got, known)
		}
		return nil
	})
}

// connectionLists returns how many connection lists a node has received.
func (g *vipCluster) connectionLists(node string) int {
	return len(g.nodes[node].agent.vips.tickles.ClientCounts())
}

// The standby knows the owner's connections, even after its own restart. When the owner is lost, tickle ACKs
// reset the clients, and the record of the move counts them. TestTickleLatency has a strict time limit.
func TestTickleResetsClientsOfLostOwner(t *testing.T) {
	t.Parallel()
	checkClientsTickled(t, ioTimeout)
}

// checkClientsTickled checks that the clients of a lost owner are reset within limit after the takeover.
func checkClientsTickled(t *testing.T, limit time.Duration) {
	g := startVIPCluster(t, lanTiming)
	g.startDiscardService()
	g.waitForOtherLeader("a")
	waits := g.openIdleConnections(3)
	g.waitForKnownConnections("b", 3)
	if n := g.connectionLists("w"); n != 0 {
		t.Errorf("a witness received %d lists", n)
	}
	waits[2].Close()
	g.waitForKnownConnections("b", 2)
	g.nodes["b"].stop()
	g.nodes["b"].start()
	g.waitForKnownConnections("b", 2)
	if n := g.connectionLists("a"); n != 0 {
		t.Errorf("the owner received %d lists", n)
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
	g.waitForReplies(p, "b", 1)
	taken := time.Now()
	for range 2 {
		select {
		case at := <-ends:
			t.Logf("a client noticed %v after the first answer of the new owner", at.Sub(taken))
			if at.Sub(taken) > limit {
				t.Errorf("a client noticed after %v", at.Sub(taken))
			}
		case <-time.After(ioTimeout):
			t.Fatal("a client was not reset")
		}
	}
	g.waitFor("the record of the move counts the tickled clients", func() error {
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
	g.openIdleConnections(1)
	g.waitForKnownConnections("a", 1)
	g.waitFor("a can take it", func() error {
		_, err := g.write(api.MoveRequest{Group: "web", Node: "a"})
		return err
	})
	g.waitForVIP("a")
	g.waitFor("the move is done", func() error {
		st, err := g.nodes["b"].client.Status(t.Context())
		if err != nil {
			return err
		}
		if m := st.Groups[0].Move; m == nil || m.To != "a" || !m.Done || m.Tickled != 0 {
			return fmt.Errorf("move %+v", m)
		}
		return nil
	})
	tk := g.nodes["a"].agent.vips.tickles
	if got := tk.LostConnections(vip.Spec{Group: "web", Resource: "ip", Address: testVIP}, 1<<40); len(got) != 0 {
		t.Errorf("after a planned move %v are taken for clients of a lost owner", got)
	}
}
