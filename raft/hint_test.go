package raft

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"

	"hacluster/internal/peer/transport"
)

// TestHintLatency measures how long after Propose has returned a follower applies the entry.
func TestHintLatency(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		median := func(noHint bool, times int) time.Duration {
			c := newCluster(t)
			c.noHint = noHint
			leader := c.startThreeVoters()
			leader.propose("warm up")
			c.waitForEvent("warm up")
			f := c.follower(leader)
			var all []time.Duration
			for i := range times {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				if _, err := leader.raft.Propose(ctx, eventProposal(fmt.Sprint(i))); err != nil {
					t.Fatal(err)
				}
				start := time.Now()
				index := leader.raft.State().Index
				if err := f.waitIndex(ctx, index); err != nil {
					t.Fatal(err)
				}
				cancel()
				all = append(all, time.Since(start))
				// Avoid running in phase with the library's timer.
				time.Sleep(time.Duration(i*3) * time.Millisecond)
			}
			for _, n := range c.nodes {
				n.stop()
			}
			slices.Sort(all)
			t.Logf("hint %v: median %v, max %v", !noHint, all[len(all)/2], all[len(all)-1])
			return all[len(all)/2]
		}
		with, without := median(false, 31), median(true, 3)
		if with > without/2 {
			t.Errorf("the hint does not help: %v with, %v without", with, without)
		}
	})
}

// The test acts as leader n1 of term 3 and sends hints to a single follower.
func TestHintIsSafe(t *testing.T) {
	t.Parallel()
	c := newTLSCluster(t)
	n2 := c.add("n2")
	s := mustOpen(t, filepath.Join(n2.dir, StoreFile), true)
	var servers []hraft.Server
	for _, n := range []string{"n1", "n2", "n3"} {
		servers = append(servers, hraft.Server{ID: hraft.ServerID(n), Address: hraft.ServerAddress(n)})
	}
	data := func(text string) []byte {
		b, err := json.Marshal(eventProposal(text))
		c.must(err)
		return b
	}
	c.must(errors.Join(s.SetUint64([]byte("CurrentTerm"), 3), s.StoreLogs([]*hraft.Log{
		{Index: 1, Term: 1, Type: hraft.LogConfiguration,
			Data: hraft.EncodeConfiguration(hraft.Configuration{Servers: servers})},
		{Index: 2, Term: 3, Type: hraft.LogCommand, Data: data("two")},
		{Index: 3, Term: 3, Type: hraft.LogCommand, Data: data("three")},
	}), s.Close()))
	c.must(n2.start(false))

	mux, err := transport.Listen([]string{"127.0.0.1:0"}, transport.Config{Credentials: c.creds("n1")})
	c.must(err)
	defer mux.Close()
	st := newStreamLayer(Config{Name: "n1", Listener: mux.Listener(transport.ALPNRaft), Timing: c.timing,
		Dialer: &transport.Dialer{Credentials: c.creds("n1"), Resolve: c.resolve}}, fixedDialPolicy{leader: true}, emptyGreeter{})
	tr := hraft.NewNetworkTransportWithConfig(&hraft.NetworkTransportConfig{
		Logger: newLibraryLogger(slog.New(slog.DiscardHandler)), Stream: st, Timeout: time.Minute})
	t.Cleanup(func() { tr.Close(); tr.CloseStreams(); st.closeConns(); st.waitForAccepted() })
	h := &hinter{node: &Raft{cfg: Config{Name: "n1"}}, trans: tr}

	for _, tc := range []struct {
		name    string
		e       entryID
		term    uint64 // term of the request; 0 uses the entry's term
		taken   bool
		applied uint64 // expected applied index
		now     uint64 // expected term
	}{
		{"an entry it does not have", entryID{4, 3}, 0, false, 0, 3},
		{"an entry it has from another term", entryID{3, 4}, 3, false, 0, 3},
		{"a message of an old term", entryID{2, 2}, 0, false, 0, 3},
		{"an entry it has, with more behind it", entryID{2, 3}, 0, true, 2, 3},
		{"the same again", entryID{2, 3}, 0, true, 2, 3},
		{"the next", entryID{3, 3}, 0, true, 3, 3},
		{"an old one, late", entryID{2, 3}, 0, true, 3, 3},
		{"a leader of a newer term about an entry it does not have", entryID{9, 5}, 0, false, 3, 5},
		{"the old leader after that", entryID{3, 3}, 0, false, 3, 5},
	} {
		t.Run(tc.name, func(t *testing.T) {
			req := h.newRequest(tc.e)
			if tc.term != 0 {
				req.Term = tc.term
			}
			var resp hraft.AppendEntriesResponse
			c.must(tr.AppendEntries("n2", "n2", req, &resp))
			if resp.Success != tc.taken {
				t.Errorf("taken %v, want %v", resp.Success, tc.taken)
			}
			c.waitUntil("it is applied", func() bool { return n2.raft.State().Index >= tc.applied })
			if got := n2.raft.raft.AppliedIndex(); got != tc.applied {
				t.Errorf("applied up to %d, want %d", got, tc.applied)
			}
			if got := n2.raft.Term(); got != tc.now {
				t.Errorf("term %d, want %d", got, tc.now)
			}
			if last, _ := n2.raft.store.LastIndex(); last != 3 {
				t.Errorf("the log ends at %d", last)
			}
		})
	}
}

// A resent hint reaches a follower long before the library's own commit notification.
func TestResendCommitHint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		c.noHint = true
		leader := c.startThreeVoters()
		f := c.follower(leader)
		soonest := time.Hour
		for i := range 5 { // Repeat, because the library's timer is random.
			leader.propose(fmt.Sprint(i))
			index, started := leader.raft.State().Index, time.Now()
			for reminded := false; f.raft.State().Index < index; time.Sleep(time.Millisecond) {
				if !reminded && leader.raft.hints.matchIndex(hraft.ServerID(f.name)) >= index {
					started, reminded = time.Now(), true
					leader.raft.ResendCommitHint(f.name)
				}
				if time.Since(started) > 10*time.Second {
					t.Fatal("the follower never hears of it")
				}
			}
			soonest = min(soonest, time.Since(started))
		}
		if soonest > commitTimeout/4 {
			t.Errorf("the follower heard of it after %v at the soonest", soonest)
		}
	})
}

// Voters grant leases only to nodes that know the same voters, so a node that applied a change late would
// lose its groups.
func TestVoterChangeSendsCommitHint(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		leader := c.startThreeVoters()
		f := c.follower(leader)
		lost, won := time.Hour, time.Hour
		heard := func(soonest *time.Duration, change func(context.Context, string) error) {
			c.must(change(t.Context(), f.name))
			index, started := leader.raft.State().Voters.Index, time.Now()
			c.waitUntil("it knows the voters", func() bool { return f.raft.State().Voters.Index >= index })
			*soonest = min(*soonest, time.Since(started))
		}
		for range 3 {
			heard(&lost, leader.raft.Demote)
			heard(&won, leader.raft.AddVoter)
		}
		if max(lost, won) > commitTimeout/4 {
			t.Errorf("a follower heard after %v at the soonest that it lost its vote, after %v that it has one", lost, won)
		}
	})
}
