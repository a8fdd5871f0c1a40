package raft

import (
	"errors"
	"math"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"
)

var keys = [][]byte{[]byte("of the members")}

func written(index, term uint64) *hraft.Log {
	l := &hraft.Log{Index: index, Term: term, Type: hraft.LogCommand, Data: []byte("a decision")}
	Seal(keys, l)
	return l
}

// fakeRaftStatus is in term 5. It has stored three entries and applied two.
type nodeOfGuest struct{ leader hraft.ServerAddress }

func (nodeOfGuest) CurrentTerm() uint64           { return 5 }
func (nodeOfGuest) LastIndex() uint64             { return 3 }
func (nodeOfGuest) AppliedIndex() uint64          { return 2 }
func (n nodeOfGuest) Leader() hraft.ServerAddress { return n.leader }

func member(leader hraft.ServerAddress) Member {
	store := hraft.NewInmemStore()
	store.StoreLogs([]*hraft.Log{written(1, 1), written(2, 1), written(3, 2)})
	return Member{Raft: nodeOfGuest{leader}, Read: store.GetLog, Seals: func() [][]byte { return keys }}
}

// appendRequestAfter returns a request with the given entries and forged values in its other fields.
func after(index, term uint64, entries ...*hraft.Log) *hraft.AppendEntriesRequest {
	return &hraft.AppendEntriesRequest{RPCHeader: hraft.RPCHeader{ID: []byte("n1"), Addr: []byte("n1")},
		Term: math.MaxUint64, PrevLogEntry: index, PrevLogTerm: term, Entries: entries, LeaderCommitIndex: 99}
}

// S4: a compromised witness can neither forge nor erase a committed entry.
func TestWhatAWitnessMayAppend(t *testing.T) {
	forged := written(4, 5)
	forged.Data = []byte("another one")
	padded, dated := written(4, 5), written(4, 5)
	padded.Extensions = append(padded.Extensions, make([]byte, 1000)...)
	dated.AppendedAt = time.Unix(1, 0).In(time.FixedZone("", -90)) // A leader could not encode this zone.
	for name, c := range map[string]struct {
		request any
		want    error
	}{
		"what the member lacks":           {after(3, 2, written(4, 2), written(5, 4)), nil},
		"with what it has":                {after(1, 1, written(2, 1), written(3, 2), written(4, 2)), nil},
		"what a later leader has written": {after(2, 1, written(3, 1), written(4, 3)), nil},
		"a heartbeat":                     {after(0, 0), errNeedless},
		"only what it has":                {after(0, 0, written(1, 1)), errNeedless},
		"a forged entry":                  {after(3, 2, forged), errUnsealed},
		"an empty entry":                  {after(3, 2, &hraft.Log{Index: 4, Term: 5, Type: hraft.LogNoop}), errUnsealed},
		"one with padding":                {after(3, 2, padded), errUnsealed},
		"one with a time":                 {after(3, 2, dated), nil},
		"no entry":                        {after(3, 2, nil), errOrder},
		"an old entry behind a new one":   {after(3, 2, written(4, 5), written(2, 5)), errOrder},
		"a gap":                           {after(3, 2, written(99, 5)), errOrder},
		"a term that is past":             {after(3, 2, written(4, 1)), errOrder},
		"in place of what is applied":     {after(1, 1, written(2, 3)), errUndone},
		"what an earlier leader wrote":    {after(2, 1, written(3, 1)), errUndone},
		"a snapshot":                      {&hraft.InstallSnapshotRequest{}, errRequest},
		"a vote":                          {&hraft.RequestVoteRequest{}, errRequest},
		"an election":                     {&hraft.TimeoutNowRequest{}, errRequest},
	} {
		req, err := member("").Check(c.request)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
		if err == nil && (req.LeaderCommitIndex != 0 || req.Term != 5 || len(req.ID)+len(req.Addr) > 0 ||
			!req.Entries[0].AppendedAt.IsZero()) {
			t.Errorf("%s: the library sees %+v", name, req)
		}
	}
	if _, err := member("n1").Check(after(3, 2, written(4, 2))); !errors.Is(err, errNeedless) {
		t.Errorf("beside a leader: %v", err)
	}
}
