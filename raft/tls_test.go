//go:build integration || windows

package raft

import (
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/peer/transport"
)

// impersonate replaces a node with an attacker that sends the same msgpack response to every request.
func (n *testNode) impersonate(answer string) (answered *atomic.Int64) {
	n.stop()
	mux, err := transport.Listen([]string{"127.0.0.1:0"}, transport.Config{Credentials: n.creds})
	n.c.must(err)
	answered = new(atomic.Int64)
	serve := func(c net.Conn) {
		defer c.Close()
		b := make([]byte, 64<<10)
		for err := (emptyGreeter{}).greetClient(c, ""); err == nil; answered.Add(1) {
			if _, err = c.Read(b); err == nil {
				_, err = io.WriteString(c, answer)
			}
		}
	}
	var all sync.WaitGroup
	ln := mux.Listener(transport.ALPNRaft)
	all.Go(func() {
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			all.Go(func() { serve(c) })
		}
	})
	n.c.t.Cleanup(func() {
		mux.Close()
		all.Wait()
	})
	n.c.mu.Lock()
	defer n.c.mu.Unlock()
	n.c.addrs[n.name] = mux.Addrs()[0].String()
	return answered
}

func TestResponseSizeIsLimited(t *testing.T) {
	t.Parallel()
	c, n1, _, _ := startWithWitness(newTLSCluster(t))
	ask := func(name string) error {
		return n1.raft.trans.RequestVote(hraft.ServerID(name), hraft.ServerAddress(name), &hraft.RequestVoteRequest{},
			&hraft.RequestVoteResponse{})
	}
	const field = "\xa0\x81\xa1x" // no error, and a map with one key
	c.add("long").impersonate(field + "\xdb\x00\x10\x00\x00" + strings.Repeat("A", 1<<20))
	if ask("long") == nil {
		t.Error("an answer of 1 MiB was read")
	}
	c.add("short").impersonate(field + "\xda\x04\x00" + strings.Repeat("A", 1<<10))
	for range 100 { // The limit is per response, not per connection.
		c.must(ask("short"))
	}
}

// With NoRetryBackoff set in a rejection, the library retries immediately.
func TestWitnessRejectionsAreRateLimited(t *testing.T) {
	t.Parallel()
	c, n1, _, n3 := startWithWitness(newTLSCluster(t))
	started := time.Now()
	answered := n3.impersonate("\xa0\x81\xaeNoRetryBackoff\xc3")
	n1.propose("one")
	c.waitUntil("the thief was asked for a second", func() bool {
		return answered.Load() > 256 && time.Since(started) > time.Second
	})
	// The count includes heartbeats.
	if n, took := answered.Load(), time.Since(started); float64(n) > 256+200*took.Seconds() {
		t.Errorf("it was asked %d times in %v", n, took)
	}
}

func TestLeaderDiesAndReturns(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	old := c.startThreeVoters()
	old.propose("before")
	c.waitForEvent("before")
	woken := c.follower(old).raft.LeadershipChanged()
	term := old.raft.Term()
	old.stop()
	leader := c.leader()
	select {
	case <-woken:
	default:
		t.Error("nobody was woken by the change of leader")
	}
	if leader.raft.Term() <= term {
		t.Errorf("term %d after %d", leader.raft.Term(), term)
	}
	leader.propose("without the old leader")
	c.must(old.start(false)) // The node gets a new port, so peers must resolve its name again.
	c.waitForEvent("without the old leader")
	c.waitForEvent("before")
}

func TestWrongIdentityIsRefused(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	leader := c.startThreeVoters()
	n3 := c.nodes["n3"]
	if n3 == leader {
		n3 = c.nodes["n2"]
	}
	n3.stop()
	n3.creds = c.creds("n9") // Another identity now responds at n3's address.
	c.must(n3.start(false))
	leader.propose("only for members")
	for _, n := range c.nodes {
		if n != n3 {
			c.waitUntil(n.name, func() bool { return hasEvent(n.raft.State(), "only for members") })
		}
	}
	// The leader has been dialing the impostor all along.
	contact := n3.raft.raft.LastContact()
	if hasEvent(n3.raft.State(), "only for members") || !contact.IsZero() {
		t.Errorf("the impostor was given the log; last contact %v", contact)
	}
}

// A witness requests no votes, so it depends on detectRemovalLoop to see that its certificate is rejected.
func TestWitnessDetectsItsRemoval(t *testing.T) {
	t.Parallel()
	c, n1, n2, n3 := startWithWitness(newTLSCluster(t))
	n1.propose("one")
	c.waitForEvent("one")
	c.removed.Store("n3")
	for _, n := range []*testNode{n1, n2} {
		n.mux.Reauthorize()
	}
	c.remove("n3")
	c.waitUntil("the witness is refused", func() bool { return n3.raft.RefusedBy() != "" })
}

// A compromised witness requests votes and sends forged entries.
func TestMembersRejectForgedWitnessRequests(t *testing.T) {
	t.Parallel()
	c, n1, n2, n3 := startWithWitness(newTLSCluster(t))
	n1.propose("one")
	c.waitForEvent("one")
	n3.stop()
	c.witnessCompromised = true
	c.must(n3.start(false))
	for _, member := range []string{"n1", "n2"} { // They have quorum without the witness.
		ask := hraft.RequestVoteRequest{RPCHeader: hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax,
			ID: []byte("n3"), Addr: []byte("n3")}, Term: 99, LastLogIndex: 99, LastLogTerm: 99, LeadershipTransfer: true}
		if err := n3.raft.trans.RequestVote(hraft.ServerID(member), hraft.ServerAddress(member), &ask,
			// errNotAppendEntries
			new(hraft.RequestVoteResponse)); err == nil || strings.Contains(err.Error(), "does not append entries") {
			t.Fatalf("%s lets the thief in: %v", member, err)
		}
	}
	n2.stop()
	n1.propose("two")
	n1.stop()
	c.must(n2.start(false))
	term, end := n2.raft.Term(), n2.raft.Position()
	empty := hraft.AppendEntriesRequest{RPCHeader: hraft.RPCHeader{ProtocolVersion: hraft.ProtocolVersionMax,
		ID: []byte("n1"), Addr: []byte("n1")}, Term: term, PrevLogEntry: end.Index, PrevLogTerm: end.Term,
		Entries: []*hraft.Log{{Index: end.Index + 1, Term: term, Type: hraft.LogNoop}}} // An attacker can claim any ID.
	c.waitUntil("the member answers the thief", func() bool {
		err := n3.raft.trans.NetworkTransport.AppendEntries("n2", "n2", &empty, new(hraft.AppendEntriesResponse))
		return err == nil || strings.Contains(err.Error(), "no member has written")
	})
	if now := n2.raft.Position(); now != end || n3.raft.IsLeader() {
		t.Errorf("the log of the member ended at %+v, and now at %+v; the thief leads: %t", end, now, n3.raft.IsLeader())
	}
}
