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

	"hacluster/internal/transport"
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
		for err := (&streamLayer{hello: "\n"}).exchangeHello(c); err == nil; answered.Add(1) {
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
	c, n1, _, _ := newWitnessCluster(t)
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
	c, n1, _, n3 := newWitnessCluster(t)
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
