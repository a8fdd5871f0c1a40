package controller

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
)

// LeaderSeenFile is the name of a file whose modification time records when this node last knew a leader. Its
// content is the boot ID at that time. The file is not synced, so after a power failure it may be a few
// seconds too old. The leader therefore uses the latest time that any node reports.
const (
	LeaderSeenFile     = "leader-seen"
	leaderSeenInterval = 2 * time.Second
)

// startupGracePeriod is how long a new agent may take to find a leader before that is reported as a problem.
const startupGracePeriod = 10 * time.Second

// gapReportPeriod is how long a period without a leader is reported after it has ended. Any node that knew a
// leader during that period proves that there was quorum. If that node is lost or removed later, the old
// reports of the others must not be mistaken for a loss of quorum.
const gapReportPeriod = 15 * time.Second

// LeaderMonitor measures the periods in which this node knows no leader. All exported fields are required.
type LeaderMonitor struct {
	File      string    // path of the LeaderSeenFile
	StartedAt time.Time // start of this process, on Clock
	Clock     clock.Clock
	Log       *slog.Logger
	Raft      interface {
		LeadershipChanged() <-chan struct{} // closed when Leader may have changed
		Leader() string                     // "" if no leader is known
		IsCommitStalled() bool              // whether this node leads but cannot commit
		IsDiskHung() bool                   // if true, the result of Leader is stale
	}
	Timing   TimingSource // periods shorter than the extended lease are not reported
	OnChange func()       // called when RecentGap has a new result; must not block

	latest    atomic.Pointer[endedGap]
	hadLeader atomic.Bool               // whether this process has ever known a leader
	lostAt    atomic.Pointer[time.Time] // when the leader was lost, on Clock; nil while one is known
}

// endedGap is a finished period without a leader. at is its end on LeaderMonitor.Clock, because the wall
// clock is often stepped after a boot.
type endedGap struct {
	period cluster.Leaderless
	at     time.Time
}

// IsStarting reports whether this process has not found a leader yet and is still within its grace period.
func (l *LeaderMonitor) IsStarting() bool {
	return !l.hadLeader.Load() && l.Clock().Sub(l.StartedAt) < startupGracePeriod
}

// openGap is a period without a leader that has not ended yet.
type openGap struct {
	since    time.Time // on LeaderMonitor.Clock
	rebooted bool
}

// initialGap returns the period since the previous process last knew a leader.
func (l *LeaderMonitor) initialGap() *openGap {
	now := l.Clock()
	info, statErr := os.Stat(l.File)
	bootID, readErr := os.ReadFile(l.File)
	if statErr != nil || readErr != nil {
		return &openGap{since: now}
	}
	since := now.Add(-max(0, time.Since(info.ModTime())))
	if strings.TrimSpace(string(bootID)) != clock.BootID() {
		return &openGap{since: since, rebooted: true}
	}
	return &openGap{since: since}
}

// Run monitors the leadership until ctx is canceled.
func (l *LeaderMonitor) Run(ctx context.Context) {
	gap := l.initialGap() // nil while a leader is known
	l.lostAt.Store(&gap.since)
	ticker := time.NewTicker(leaderSeenInterval)
	defer ticker.Stop()
	lastCheck := l.Clock()
	var distrustUntil time.Time
	for {
		changed := l.Raft.LeadershipChanged()
		now := l.Clock()
		if now.Sub(lastCheck) > 2*leaderSeenInterval {
			// This process was frozen, and Raft needs a moment to notice that its leader is gone.
			distrustUntil = now.Add(leaderSeenInterval / 2)
		}
		stalled := l.Raft.IsCommitStalled() || l.Raft.IsDiskHung() || now.Before(distrustUntil)
		hasLeader := l.Raft.Leader() != "" && !stalled
		switch {
		case hasLeader && gap != nil:
			l.endGap(gap, now)
			gap = nil
		case !hasLeader && gap == nil:
			gap = &openGap{since: now}
			if stalled {
				gap = &openGap{since: lastCheck}
			}
			l.lostAt.Store(&gap.since)
		}
		lastCheck = now
		if hasLeader {
			wall := time.Now()
			l.logError("failed to record the time at which a leader was last seen", os.Chtimes(l.File, wall, wall))
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-ticker.C:
		}
	}
}

// endGap records that a leader is known again, and publishes the gap if it was long enough for leases to expire.
func (l *LeaderMonitor) endGap(gap *openGap, now time.Time) {
	if length := now.Sub(gap.since); length >= l.Timing.Current().ExtendedLease {
		until := time.Now().UTC().Round(0)
		period := cluster.Leaderless{Since: until.Add(-length), Until: until, Rebooted: gap.rebooted}
		l.latest.Store(&endedGap{period: period, at: now})
		l.OnChange()
	}
	l.hadLeader.Store(true)
	l.lostAt.Store(nil)
	l.logError("failed to save the boot ID", os.WriteFile(l.File, []byte(clock.BootID()+"\n"), 0o640))
}

// LeaderlessFor returns how long this node has known no leader, or 0 if it knows one.
func (l *LeaderMonitor) LeaderlessFor() time.Duration {
	if lost := l.lostAt.Load(); lost != nil {
		return l.Clock().Sub(*lost)
	}
	return 0
}

func (l *LeaderMonitor) logError(msg string, err error) {
	if err != nil {
		l.Log.Warn(msg, "err", err)
	}
}

// RecentGap returns the long period without a leader that has just ended, or the zero value.
func (l *LeaderMonitor) RecentGap() cluster.Leaderless {
	if g := l.latest.Load(); g != nil && l.Clock().Sub(g.at) < gapReportPeriod {
		return g.period
	}
	return cluster.Leaderless{}
}
