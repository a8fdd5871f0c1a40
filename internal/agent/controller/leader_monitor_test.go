package controller

import (
	"context"
	"log/slog"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// fakeElection is a Raft whose leadership the test controls.
type fakeElection struct {
	hasLeader atomic.Bool
	hangs     atomic.Bool
	queried   chan struct{}
	changed   chan struct{}
}

func (e *fakeElection) LeadershipChanged() <-chan struct{} { return e.changed }

func (e *fakeElection) IsCommitStalled() bool { return false }

func (e *fakeElection) IsDiskHung() bool { return e.hangs.Load() }

func (e *fakeElection) Leader() string {
	select {
	case e.queried <- struct{}{}:
	default:
	}
	if e.hasLeader.Load() {
		return "n1"
	}
	return ""
}

// After a power failure, the agent may start twice before there is a leader. The second process must still
// know when the leader was lost, and that the machine rebooted.
func TestLeaderGapSurvivesRestart(t *testing.T) {
	file := filepath.Join(t.TempDir(), LeaderSeenFile)
	if err := os.WriteFile(file, []byte("another boot\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	seen := time.Now().Add(-time.Minute).Truncate(time.Second)
	if err := os.Chtimes(file, seen, seen); err != nil {
		t.Fatal(err)
	}
	for _, led := range []bool{false, true} {
		changed, raft := make(chan struct{}, 1), &fakeElection{queried: make(chan struct{}, 1), changed: make(chan struct{})}
		raft.hasLeader.Store(led)
		l := &LeaderMonitor{File: file, StartedAt: clock.Now(), Clock: clock.Now, Log: slog.New(slog.DiscardHandler),
			Raft: raft, Timing: fixedTiming{ExtendedLease: time.Second}, OnChange: func() { changed <- struct{}{} }}
		ctx, cancel := context.WithCancel(t.Context())
		done := make(chan struct{})
		go func() {
			defer close(done)
			l.Run(ctx)
		}()
		<-raft.queried
		if led {
			<-changed
		}
		cancel()
		<-done
		if got := l.RecentGap(); led && (!got.Rebooted || got.Since.Sub(seen).Abs() > time.Second) {
			t.Errorf("it says %+v, want since %v", got, seen.UTC())
		}
	}
}

// Two of three nodes briefly knew no leader while the third did. Losing the third later must not turn that
// into an outage.
func TestOldLeaderGapIsNotReported(t *testing.T) {
	for ago, want := range map[time.Duration]bool{time.Second: true, time.Minute: false} {
		l := LeaderMonitor{Clock: clock.Now}
		l.latest.Store(&endedGap{cluster.Leaderless{Since: time.Unix(1000, 0)}, l.Clock().Add(-ago)})
		if got := !l.RecentGap().Since.IsZero(); got != want {
			t.Errorf("it ended %s ago: reported %v", ago, got)
		}
	}
}

// During a stall, Raft keeps naming the previous leader. Trusting that would contradict the outage that the
// other nodes report.
func TestStallCountsAsLeaderGap(t *testing.T) {
	for _, frozen := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			raft, skipped := &fakeElection{}, new(atomic.Int64)
			raft.hasLeader.Store(true)
			l := &LeaderMonitor{File: filepath.Join(t.TempDir(), LeaderSeenFile), Log: slog.New(slog.DiscardHandler), Raft: raft,
				Clock:  func() time.Time { return time.Now().Add(time.Duration(skipped.Load())) },
				Timing: fixedTiming{ExtendedLease: time.Second}, OnChange: func() {}}
			go l.Run(t.Context())
			time.Sleep(5 * time.Second)
			if got := l.RecentGap(); !got.Since.IsZero() {
				t.Errorf("before: %+v", got)
			}
			raft.hangs.Store(!frozen)
			if frozen {
				skipped.Store(int64(30 * time.Second))
			} else {
				time.Sleep(30 * time.Second)
			}
			raft.hangs.Store(false)
			time.Sleep(2 * leaderSeenInterval)
			if got := l.RecentGap(); got.Until.Sub(got.Since) < 30*time.Second {
				t.Errorf("frozen: %v: %+v", frozen, got)
			}
		})
	}
}
