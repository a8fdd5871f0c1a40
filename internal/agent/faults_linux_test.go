//go:build integration

package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"sync"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/transport"
)

// breaker can cut a node's outgoing RPC connections, which carry its heartbeats. Raft is not affected.
type breaker struct {
	mu         sync.Mutex
	broken     bool
	generation int        // incremented by set
	conns      []net.Conn // opened since the last call of set
}

// wrap routes the connections of dial through the breaker.
func (b *breaker) wrap(dial transport.DialFunc) transport.DialFunc {
	return func(ctx context.Context, to string) (net.Conn, error) {
		b.mu.Lock()
		generation := b.generation
		b.mu.Unlock()
		conn, err := dial(ctx, to)
		b.mu.Lock()
		defer b.mu.Unlock()
		if err == nil && (b.broken || generation != b.generation) {
			conn.Close()
			return nil, errors.New("broken")
		}
		if err == nil {
			b.conns = append(b.conns, conn)
		}
		return conn, err
	}
}

// set closes the existing connections. While broken is true, new connections fail.
func (b *breaker) set(broken bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, conn := range b.conns {
		conn.Close()
	}
	b.broken, b.conns = broken, nil
	b.generation++
}

// startClusterOwnedByA returns a healthy cluster in which a owns the group and another node leads.
func startClusterOwnedByA(t *testing.T, config func(c *testCluster) string, more ...string) *testCluster {
	t.Helper()
	c := startCluster(t, append([]string{"a", "b", "w"}, more...)...)
	c.mustWrite(api.ApplyRequest{Config: config(c)})
	c.waitOnline("a", 0)
	c.waitFor("the cluster is healthy and the owner is not the leader", func() error {
		if l := c.leader(); l.name == "a" {
			return errors.New(l.name + " leads")
		}
		st, err := c.nodes["b"].client.Status(t.Context())
		if err != nil || st.Health != api.HealthOK {
			return fmt.Errorf("%v, %s, %+v", err, st.Health, st)
		}
		return nil
	})
	return c
}

func webOnA(c *testCluster) string { return c.webConfig(`preferred_owners = ["a", "b"]`) }

// Only the owner's heartbeats are blocked. It must kill the exclusive service when its lease expires, before
// another node starts that service (S2).
func TestExpiredOwnerKillsServiceBeforeTakeover(t *testing.T) {
	t.Parallel()
	c := startClusterOwnedByA(t, webOnA)
	a := c.nodes["a"]
	d := a.agent.timing.Current().ExtendedLease // the lease of a node with an exclusive service
	for {
		old, term := c.waitOnline("a", 0), c.leader().agent.raft.Term()
		begin := time.Now()
		a.breaker.set(true)
		c.waitFor("the service has ended", func() error {
			if isAlive(old.pid) && a.agent.raft.Term() == term {
				return errors.New("still running")
			}
			return nil
		})
		died := time.Since(begin)
		if a.agent.raft.Term() != term { // an election has disturbed the measurement, so start again
			a.breaker.set(false)
			c.waitOnline("", 0)
			c.waitFor("a can be moved to", func() error {
				_, err := c.write(api.MoveRequest{Group: "web", Node: "a"})
				return err
			})
			continue
		}
		s := c.waitOnline("b", old.epoch) // fails the test if two instances overlapped
		took := time.Since(begin)
		a.breaker.set(false) // any earlier, and a might renew its lease before the promises expire
		if died > d+supervisorDelay+500*time.Millisecond {
			t.Errorf("the service lived for %v without an answer, the lease lasts %v (S2)", died, d)
		}
		t.Logf("lease %v: ended after %v, served by b after %v", d, died.Round(time.Millisecond),
			took.Round(time.Millisecond))
		c.waitForNodeState("a", "up", "")
		if again := c.waitOnline("b", 0); again != s {
			t.Errorf("the return of the old owner moved the group: %+v", again)
		}
		return
	}
}

// The old owner does not release the epoch while any resource of the group still runs (S2).
func TestSwitchoverWaitsForSlowStop(t *testing.T) {
	t.Parallel()
	c := startClusterOwnedByA(t, func(c *testCluster) string {
		stubborn := strings.Replace(webOnA(c), "exec sleep", `trap "" TERM; exec sleep`, 1)
		return strings.Replace(stubborn, "restart_delay", "pending_timeout = \"2s\"\nrestart_delay", 1)
	})
	old := c.waitOnline("a", 0)
	c.mustWrite(api.MoveRequest{Group: "web", Node: "b"})
	begin := time.Now()
	c.waitFor("the old owner's process is gone", func() error {
		starts := c.starts() // fails the test if two instances overlapped
		gs := c.state().Groups["web"]
		// The process is checked last: if it is alive now, it was alive when the state was read.
		if isAlive(old.pid) {
			if gs.Phase != cluster.PhaseReleasing && gs.Epoch != old.epoch || len(starts) > 1 {
				t.Fatalf("the process lives, and the state is %+v, starts %+v", gs, starts)
			}
			return errors.New("still running")
		}
		return nil
	})
	took := time.Since(begin)
	c.waitOnline("b", old.epoch)
	if took < time.Second {
		t.Errorf("the stop took %v: it was not graceful", took)
	}
}
