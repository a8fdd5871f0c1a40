package heartbeat

import (
	"fmt"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// The last heartbeat of a process may arrive after the first one of its successor. It must be ignored (S2).
func TestStaleHeartbeatsAreIgnored(t *testing.T) {
	r := Reports{clock: clock.Now}
	for _, c := range []struct {
		name            string
		process         string
		number, version uint64
		want            uint64 // version of the stored report afterwards
	}{
		{"the first report", "one", 5, 1, 1},
		{"a newer one", "one", 7, 2, 2},
		{"one that was overtaken changes nothing", "one", 6, 9, 2},
		{"a new process begins anew", "two", 1, 3, 3},
		{"the former process comes late", "one", 8, 9, 3},
		{"the new one goes on", "two", 2, 4, 4},
		{"the next one", "three", 1, 5, 5},
		{"the first process again", "one", 9, 9, 5},
		{"the second process again", "two", 9, 9, 5},
		{"the third goes on", "three", 2, 6, 6},
	} {
		hb := Heartbeat{Report: &cluster.Report{ConfigVersion: c.version}, Version: c.version}
		hb.Process, hb.Number = c.process, c.number
		if _, now, known := r.store("b", hb, 0, time.Second); known != c.want || now.Content().ConfigVersion != c.want ||
			r.Get("b").Content().ConfigVersion != c.want {
			t.Errorf("%s: version %d is known, report %d, want %d", c.name, known, now.Content().ConfigVersion, c.want)
		}
	}
}

func TestLaggingNodeWithoutProgressIsStuck(t *testing.T) {
	now := time.Unix(1000, 0)
	r := Reports{clock: func() time.Time { return now }}
	for i, c := range []struct {
		applied, index uint64
		stuck          int64 // Unix time; 0 if the node is not stuck
	}{{5, 5, 0}, {5, 5, 0}, {5, 7, 1002}, {5, 9, 1002}, {6, 9, 0}, {6, 9, 1005}, {9, 9, 0}} {
		hb := Heartbeat{}
		hb.Process, hb.Number, hb.Applied = "one", uint64(i+1), c.applied
		_, got, _ := r.store("b", hb, c.index, time.Minute)
		if since := got.Received().StalledSince; max(0, since.Unix()) != c.stuck {
			t.Errorf("heartbeat %d: stuck since %v", i, since)
		}
		now = now.Add(time.Second)
	}
}

// Otherwise the replacement of a node would appear to have lost its disk, and would lose its vote.
func TestMaxAppliedResetsWithNewIdentity(t *testing.T) {
	r := Reports{clock: clock.Now}
	for i, c := range []struct {
		id            string
		applied, want uint64
	}{{"first", 900, 900}, {"", 0, 900}, {"first", 5, 900}, {"second", 7, 7}} {
		hb := Heartbeat{Report: &cluster.Report{ID: c.id}}
		hb.Process, hb.Applied = fmt.Sprint(i), c.applied
		r.store("w", hb, 0, time.Second)
		if r.MaxApplied("w") != c.want {
			t.Errorf("heartbeat %d: it knew %d, want %d", i, r.MaxApplied("w"), c.want)
		}
	}
}

// The age of a mirrored copy depends on these times.
func TestRecordKeepsPromiseEndsAndWhenTheWitnessVoteWasAcquired(t *testing.T) {
	now := time.Unix(1000, 0)
	r := Reports{clock: func() time.Time { return now }}
	for i, c := range []struct {
		inUse bool
		since int64 // Unix time; 0 without the vote
	}{{false, 0}, {true, 1001}, {true, 1001}, {false, 0}, {true, 1004}} {
		hb := Heartbeat{SentAt: time.Unix(50, 0), PromiseEnds: map[string]time.Time{"a": time.Unix(40, 0)},
			Report: &cluster.Report{Witness: cluster.WitnessReport{InUse: c.inUse}}}
		hb.Process, hb.Number = "one", uint64(i+1)
		_, record, _ := r.store("b", hb, 0, time.Minute)
		got := record.Received()
		if max(0, got.WitnessVoteSince.Unix()) != c.since || got.SentAt.Sub(got.PromiseEnds["a"]) != 10*time.Second {
			t.Errorf("heartbeat %d: %+v", i, got)
		}
		now = now.Add(time.Second)
	}
}
