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

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/transport"
)

// breaker stands between a node and the lease connections that it makes to others.
type breaker struct {
	mu     sync.Mutex
	broken bool
	times  int        // that this was set
	conns  []net.Conn // made since
}

// before puts it before the connections of a node.
func (b *breaker) before(dial transport.Dial) transport.Dial {
	return func(ctx context.Context, to string) (net.Conn, error) {
		b.mu.Lock()
		times := b.times
		b.mu.Unlock()
		conn, err := dial(ctx, to)
		b.mu.Lock()
		defer b.mu.Unlock()
		if err == nil && (b.broken || times != b.times) {
			conn.Close()
			return nil, errors.New("broken")
		}
		if err == nil {
			b.conns = append(b.conns, conn)
		}
		return conn, err
	}
}

// set ends the connections that there are. While it is broken there are no others.
func (b *breaker) set(broken bool) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for _, conn := range b.conns {
		conn.Close()
	}
	b.broken, b.conns = broken, nil
	b.times++
}

// formOnA is form with the group online on a, led by another.
func formOnA(t *testing.T, config func(c *theCluster) string, more ...string) *theCluster {
	t.Helper()
	c := form(t, append([]string{"a", "b", "w"}, more...)...)
	c.do(api.ApplyRequest{Config: config(c)})
	c.serving("a", 0)
	c.until("who owns nothing leads, and all are well", func() error {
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

func webOnA(c *theCluster) string { return c.webConfig(`preferred_owners = ["a", "b"]`) }

// The owner's heartbeats do not get through, all else does: it kills what is exclusive when its lease ends, and only
// then another starts it. The service tells if there were ever two (S2).
func TestAnOwnerWithoutLeaseKillsBeforeAnotherStarts(t *testing.T) {
	t.Parallel()
	c := formOnA(t, webOnA)
	a := c.nodes["a"]
	d := a.n.reconciler.timing.Current().Patient // something is killed at its end
	for {
		old, term := c.serving("a", 0), c.leader().n.raft.Term()
		begin := time.Now()
		a.cable.set(true)
		c.until("the service has ended", func() error {
			if alive(old.pid) && a.n.raft.Term() == term {
				return errors.New("it lives")
			}
			return nil
		})
		died := time.Since(begin)
		if a.n.raft.Term() != term { // this machine was so busy that there was an election: begin again
			a.cable.set(false)
			c.serving("", 0)
			c.until("a can be moved to", func() error {
				_, err := c.write(api.MoveRequest{Group: "web", Node: "a"})
				return err
			})
			continue
		}
		s := c.serving("b", old.epoch) // fails the test if two ever ran at once
		took := time.Since(begin)
		a.cable.set(false) // earlier it might have its lease again before the voters' promises to it have expired
		if died > d+later+500*time.Millisecond {
			t.Errorf("the service lived for %v without an answer, the lease lasts %v", died, d)
		}
		t.Logf("lease %v: ended after %v, served by b after %v", d, died.Round(time.Millisecond),
			took.Round(time.Millisecond))
		c.wantNode("a", "up", "")
		if again := c.serving("b", 0); again != s {
			t.Errorf("the return of the old owner moved the group: %+v", again)
		}
		return
	}
}

// While anything of the group is left on the old owner it does not promise the epoch away, and nobody else begins (S2).
func TestAMoveWaitsForAStopThatTakesLong(t *testing.T) {
	t.Parallel()
	c := formOnA(t, func(c *theCluster) string {
		stubborn := strings.Replace(webOnA(c), "exec sleep", `trap "" TERM; exec sleep`, 1)
		return strings.Replace(stubborn, "restart_delay", "pending_timeout = \"2s\"\nrestart_delay", 1)
	})
	old := c.serving("a", 0)
	c.do(api.MoveRequest{Group: "web", Node: "b"})
	begin := time.Now()
	c.until("the old owner's process is gone", func() error {
		starts := c.starts() // fails the test at a second instance
		gs := c.state().Groups["web"]
		// In this order: what is read later is true later.
		if alive(old.pid) {
			if gs.Phase != cluster.PhaseReleasing && gs.Epoch != old.epoch || len(starts) > 1 {
				t.Fatalf("the process lives, and the state is %+v, starts %+v", gs, starts)
			}
			return errors.New("it lives")
		}
		return nil
	})
	took := time.Since(begin)
	c.serving("b", old.epoch)
	if took < time.Second {
		t.Errorf("the stop took %v: it was no orderly one", took)
	}
}
