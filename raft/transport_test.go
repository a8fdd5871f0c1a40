package raft

import (
	"context"
	"errors"
	"fmt"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// With only the library's backoff, a returning node would wait for up to ten seconds.
func TestReturningNodeCatchesUpQuickly(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		away := c.follower(leader)
		c.waitForKnownLeader(leader)
		away.stop()
		// The library's backoff starts at 10 ms and doubles, so it would exceed a second in this time.
		until := time.Now().Add(3 * time.Second)
		for i := 0; time.Now().Before(until); i++ {
			leader.propose(fmt.Sprint("while away ", i))
			time.Sleep(50 * time.Millisecond)
		}
		leader = c.leader()
		leader.propose("last")
		c.must(away.start(false))
		start := time.Now()
		c.waitUntil("it has caught up", func() bool { return hasEvent(away.raft.State(), "last") })
		took := time.Since(start)
		t.Logf("caught up after %v", took)
		if took > 1500*time.Millisecond {
			t.Errorf("caught up only after %v", took)
		}
	})
}

// Repeated transfers to a dead node must not block proposals.
func TestTransferLeadershipToDeadNode(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, leader := newThreeVoters(t)
		dead := c.follower(leader)
		leader.propose("one")
		dead.stop()
		c.waitUntil("its silence is noticed", func() bool {
			err := leader.raft.TransferLeadership(t.Context(), dead.name)
			return err != nil && strings.Contains(err.Error(), "is unreachable")
		})
		leader = c.leader()
		start := time.Now()
		if _, err := leader.raft.Propose(t.Context(), eventProposal("two")); err != nil &&
			!errors.As(err, new(NotLeaderError)) {
			t.Error(err)
		}
		leader.propose("three")
		if took := time.Since(start); took > 3*time.Second {
			t.Errorf("proposing took %v", took)
		}
		if err := leader.raft.TransferLeadership(t.Context(), "n9"); err == nil ||
			!strings.Contains(err.Error(), "not another voter") {
			t.Errorf("to a stranger: %v", err)
		}
		c.must(leader.raft.TransferLeadership(t.Context(), ""))
		c.waitUntil("the only other node leads", func() bool { l := c.leader(); return l != leader && l != dead })
	})
}

// slowDialer blocks every dial until end is closed.
type slowDialer struct{ begun, end chan struct{} }

func (d slowDialer) Dial(context.Context, string, string) (net.Conn, error) {
	d.begun <- struct{}{}
	<-d.end
	return nil, net.ErrClosed
}

// A candidate has one dial per peer at a time. A leader may have several.
func TestCandidateDialsDoNotOverlap(t *testing.T) {
	t.Parallel()
	for leads, want := range map[bool]int{false: 2, true: 6} {
		synctest.Test(t, func(t *testing.T) {
			d := slowDialer{make(chan struct{}, 10), make(chan struct{})}
			s := newStreamLayer(Config{Dialer: d}, fixedDialPolicy{leader: leads}, emptyGreeter{})
			for range 3 {
				go s.Dial("n2", time.Minute)
				go s.Dial("n3", time.Minute)
			}
			synctest.Wait()
			if len(d.begun) != want {
				t.Errorf("leads: %v: %d calls are under way, want %d", leads, len(d.begun), want)
			}
			close(d.end)
			synctest.Wait()
			if _, err := s.Dial("n2", time.Minute); !errors.Is(err, net.ErrClosed) {
				t.Errorf("after their end there is no new call: %v", err)
			}
		})
	}
}
