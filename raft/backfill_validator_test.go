package raft

import (
	"errors"
	"math"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"
)

var testSealKeys = [][]byte{[]byte("of the members")}

func sealedEntry(index, term uint64) *hraft.Log {
	l := &hraft.Log{Index: index, Term: term, Type: hraft.LogCommand, Data: []byte("a decision")}
	sealEntry(testSealKeys, l)
	return l
}

// fakeRaftStatus is in term 5. It has stored three entries and applied two.
type fakeRaftStatus struct{ leader hraft.ServerAddress }

func (fakeRaftStatus) CurrentTerm() uint64           { return 5 }
func (fakeRaftStatus) LastIndex() uint64             { return 3 }
func (fakeRaftStatus) AppliedIndex() uint64          { return 2 }
func (n fakeRaftStatus) Leader() hraft.ServerAddress { return n.leader }

func newTestValidator(leader hraft.ServerAddress) backfillValidator {
	store := hraft.NewInmemStore()
	store.StoreLogs([]*hraft.Log{sealedEntry(1, 1), sealedEntry(2, 1), sealedEntry(3, 2)})
	return backfillValidator{raft: fakeRaftStatus{leader}, readEntry: store.GetLog, sealKeys: func() [][]byte {
		return testSealKeys
	}}
}

// appendRequestAfter returns a request with the given entries and forged values in its other fields.
func appendRequestAfter(index, term uint64, entries ...*hraft.Log) *hraft.AppendEntriesRequest {
	return &hraft.AppendEntriesRequest{RPCHeader: hraft.RPCHeader{ID: []byte("n1"), Addr: []byte("n1")},
		Term: math.MaxUint64, PrevLogEntry: index, PrevLogTerm: term, Entries: entries, LeaderCommitIndex: 99}
}

// S4: a compromised witness can neither forge nor erase a committed entry.
func TestBackfillValidation(t *testing.T) {
	forged := sealedEntry(4, 5)
	forged.Data = []byte("another one")
	padded, dated := sealedEntry(4, 5), sealedEntry(4, 5)
	padded.Extensions = append(padded.Extensions, make([]byte, 1000)...)
	dated.AppendedAt = time.Unix(1, 0).In(time.FixedZone("", -90)) // A leader could not encode this zone.
	for name, c := range map[string]struct {
		request any
		want    error
	}{
		"what the member lacks": {appendRequestAfter(3, 2, sealedEntry(4, 2), sealedEntry(5, 4)), nil},
		"with what it has": {appendRequestAfter(1, 1, sealedEntry(2, 1), sealedEntry(3, 2),
			sealedEntry(4, 2)), nil},
		"what a later leader has written": {appendRequestAfter(2, 1, sealedEntry(3, 1), sealedEntry(4, 3)), nil},
		"a heartbeat":                     {appendRequestAfter(0, 0), errNotNeeded},
		"only what it has":                {appendRequestAfter(0, 0, sealedEntry(1, 1)), errNotNeeded},
		"a forged entry":                  {appendRequestAfter(3, 2, forged), errUnsealed},
		"an empty entry": {appendRequestAfter(3, 2, &hraft.Log{Index: 4, Term: 5,
			Type: hraft.LogNoop}), errUnsealed},
		"one with padding":              {appendRequestAfter(3, 2, padded), errUnsealed},
		"one with a time":               {appendRequestAfter(3, 2, dated), nil},
		"no entry":                      {appendRequestAfter(3, 2, nil), errOutOfOrder},
		"an old entry behind a new one": {appendRequestAfter(3, 2, sealedEntry(4, 5), sealedEntry(2, 5)), errOutOfOrder},
		"a gap":                         {appendRequestAfter(3, 2, sealedEntry(99, 5)), errOutOfOrder},
		"a term that is past":           {appendRequestAfter(3, 2, sealedEntry(4, 1)), errOutOfOrder},
		"in place of what is applied":   {appendRequestAfter(1, 1, sealedEntry(2, 3)), errReplacesCommitted},
		"what an earlier leader wrote":  {appendRequestAfter(2, 1, sealedEntry(3, 1)), errReplacesCommitted},
		"a snapshot":                    {&hraft.InstallSnapshotRequest{}, errNotAppendEntries},
		"a vote":                        {&hraft.RequestVoteRequest{}, errNotAppendEntries},
		"an election":                   {&hraft.TimeoutNowRequest{}, errNotAppendEntries},
	} {
		req, err := newTestValidator("").sanitize(c.request)
		if !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
		if err == nil && (req.LeaderCommitIndex != 0 || req.Term != 5 || len(req.ID)+len(req.Addr) > 0 ||
			!req.Entries[0].AppendedAt.IsZero()) {
			t.Errorf("%s: the library sees %+v", name, req)
		}
	}
	if _, err := newTestValidator("n1").sanitize(appendRequestAfter(3, 2, sealedEntry(4, 2))); !errors.Is(err, errNotNeeded) {
		t.Errorf("beside a leader: %v", err)
	}
}
