package controller

import (
	"context"
	"log/slog"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
)

// LeaderSeenFile shows by its age when this node last knew a leader, and by its text in which boot. It survives a power
// failure. It is not synced, so it may be some seconds too old: the newest one of all nodes counts.
const (
	LeaderSeenFile     = "leader-seen"
	leaderSeenInterval = 2 * time.Second
)

// startupGracePeriod is how long a new agent may need to find or elect a leader, before that is reported as a fault.
const startupGracePeriod = 10 * time.Second

// gapReportPeriod is how long the end of a time without a leader is reported. A node that knew a leader meanwhile proves that
// there was a majority. When that node is lost or removed later, the others must not tell their old story again.
const gapReportPeriod = 15 * time.Second

// LeaderMonitor measures how long a node knows no leader. The exported fields are required.
type LeaderMonitor struct {
	File      string    // in the data directory, named LeaderSeenFile
	StartedAt time.Time // this process, by Clock
	Clock     clock.Clock
	Log       *slog.Logger
	Raft      interface {
		Leadership() <-chan struct{} // closed when Leader may have changed
		Leader() string              // empty: none is known
		Stuck() bool                 // it leads, and no majority stores its entries
		DiskHangs() bool             // then Leader is that of the moment in which it began
	}
	Timing   TimingSource // a shorter time is not reported
	OnChange func()       // called when Newest has changed; must not wait

	latest    atomic.Pointer[endedGap]
	hadLeader atomic.Bool               // this process has known a leader
	lostAt    atomic.Pointer[time.Time] // when it last knew one, by Clock; nil: it knows one
}

// endedGap is a time without a leader, and its end by Leaderless.Clock: the wall clock is often set after a boot.
type endedGap struct {
	cluster.Leaderless
	at time.Time
}

// IsStarting reports whether this process has known no leader yet, and is still within the time for that.
func (l *LeaderMonitor) IsStarting() bool {
	return !l.hadLeader.Load() && l.Clock().Sub(l.StartedAt) < startupGracePeriod
}

// recall is when the previous process last knew a leader, and what happened since.
func (l *LeaderMonitor) recall() (last time.Time, off bool, why string) {
	now := l.Clock()
	st, err := os.Stat(l.File)
	text, err2 := os.ReadFile(l.File)
	if err != nil || err2 != nil {
		return now, false, "it knew no leader"
	}
	why = "its agent did not run, or knew no leader,"
	if strings.TrimSpace(string(text)) != clock.BootID() {
		off, why = true, "its machine was off, or knew no leader,"
	}
	return now.Add(-max(0, time.Since(st.ModTime()))), off, why
}

// Run measures until ctx ends.
func (l *LeaderMonitor) Run(ctx context.Context) {
	last, off, why := l.recall()
	touch := time.NewTicker(leaderSeenInterval)
	defer touch.Stop()
	began := last
	l.lostAt.Store(&began)
	looked, woke := l.Clock(), time.Time{}
	for led := false; ; {
		changed := l.Raft.Leadership()
		now := l.Clock()
		if now.Sub(looked) > 2*leaderSeenInterval {
			woke = now
		}
		// After a freeze Raft needs a moment to notice that its leader is gone.
		stalled := l.Raft.Stuck() || l.Raft.DiskHangs() || !woke.IsZero() && now.Sub(woke) < leaderSeenInterval/2
		switch known := l.Raft.Leader() != "" && !stalled; {
		case known && !led:
			if away := now.Sub(last); away >= l.Timing.Current().Patient {
				until := time.Now().UTC().Round(0)
				l.latest.Store(&endedGap{cluster.Leaderless{Since: until.Add(-away), Until: until, Rebooted: off, Why: why}, now})
				l.OnChange()
			}
			led = true
			l.hadLeader.Store(true)
			l.lostAt.Store(nil)
			l.logError("noting the boot", os.WriteFile(l.File, []byte(clock.BootID()+"\n"), 0o640))
		case !known && led:
			lost := now
			if why = "it knew no leader"; stalled {
				lost, why = looked, "it was frozen, or a disk hung, or it knew no leader,"
			}
			led, last, off = false, lost, false
			l.lostAt.Store(&lost)
		}
		looked = now
		if led {
			wall := time.Now()
			l.logError("noting that there is a leader", os.Chtimes(l.File, wall, wall))
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-touch.C:
		}
	}
}

// LeaderlessFor is how long this node has known no leader; 0: it knows one.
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

// RecentGap is the long time without a leader that has just ended; the zero value: there is none.
func (l *LeaderMonitor) RecentGap() cluster.Leaderless {
	if g := l.latest.Load(); g != nil && l.Clock().Sub(g.at) < gapReportPeriod {
		return g.Leaderless
	}
	return cluster.Leaderless{}
}
