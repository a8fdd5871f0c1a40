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
	LeaderSeenFile  = "leader-seen"
	leaderSeenEvery = 2 * time.Second
)

// firstLook is how long a new agent may need to find or elect a leader, before that is reported as a fault.
const firstLook = 10 * time.Second

// toldFor is how long the end of a time without a leader is reported. A node that knew a leader meanwhile proves that
// there was a majority. When that node is lost or removed later, the others must not tell their old story again.
const toldFor = 15 * time.Second

// Leaderless measures how long a node knows no leader. The exported fields are required.
type Leaderless struct {
	File  string    // in the data directory, named LeaderSeenFile
	Began time.Time // this process, by Clock
	Clock clock.Clock
	Log   *slog.Logger
	Raft  interface {
		Leadership() <-chan struct{} // closed when Leader may have changed
		Leader() string              // empty: none is known
		Stuck() bool                 // it leads, and no majority stores its entries
		DiskHangs() bool             // then Leader is that of the moment in which it began
	}
	Long func() time.Duration // a shorter time is not reported
	News func()               // called when Newest has changed; must not wait

	newest atomic.Pointer[ended]
	met    atomic.Bool               // this process has known a leader
	lost   atomic.Pointer[time.Time] // when it last knew one, by Clock; nil: it knows one
}

// ended is a time without a leader, and its end by Leaderless.Clock: the wall clock is often set after a boot.
type ended struct {
	cluster.Leaderless
	at time.Time
}

// Begins reports whether this process has known no leader yet, and is still within the time for that.
func (l *Leaderless) Begins() bool { return !l.met.Load() && l.Clock().Sub(l.Began) < firstLook }

// recall is when the previous process last knew a leader, and what happened since.
func (l *Leaderless) recall() (last time.Time, off bool, why string) {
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

// Loop measures until ctx ends.
func (l *Leaderless) Loop(ctx context.Context) {
	last, off, why := l.recall()
	touch := time.NewTicker(leaderSeenEvery)
	defer touch.Stop()
	began := last
	l.lost.Store(&began)
	looked, woke := l.Clock(), time.Time{}
	for led := false; ; {
		changed := l.Raft.Leadership()
		now := l.Clock()
		if now.Sub(looked) > 2*leaderSeenEvery {
			woke = now
		}
		// After a freeze Raft needs a moment to notice that its leader is gone.
		stalled := l.Raft.Stuck() || l.Raft.DiskHangs() || !woke.IsZero() && now.Sub(woke) < leaderSeenEvery/2
		switch known := l.Raft.Leader() != "" && !stalled; {
		case known && !led:
			if away := now.Sub(last); away >= l.Long() {
				until := time.Now().UTC().Round(0)
				l.newest.Store(&ended{cluster.Leaderless{Since: until.Add(-away), Until: until, Rebooted: off, Why: why}, now})
				l.News()
			}
			led = true
			l.met.Store(true)
			l.lost.Store(nil)
			l.warn("noting the boot", os.WriteFile(l.File, []byte(clock.BootID()+"\n"), 0o640))
		case !known && led:
			lost := now
			if why = "it knew no leader"; stalled {
				lost, why = looked, "it was frozen, or a disk hung, or it knew no leader,"
			}
			led, last, off = false, lost, false
			l.lost.Store(&lost)
		}
		looked = now
		if led {
			wall := time.Now()
			l.warn("noting that there is a leader", os.Chtimes(l.File, wall, wall))
		}
		select {
		case <-ctx.Done():
			return
		case <-changed:
		case <-touch.C:
		}
	}
}

// For is how long this node has known no leader; 0: it knows one.
func (l *Leaderless) For() time.Duration {
	if lost := l.lost.Load(); lost != nil {
		return l.Clock().Sub(*lost)
	}
	return 0
}

func (l *Leaderless) warn(what string, err error) {
	if err != nil {
		l.Log.Warn(what, "err", err)
	}
}

// Newest is the long time without a leader that has just ended; the zero value: there is none.
func (l *Leaderless) Newest() cluster.Leaderless {
	if g := l.newest.Load(); g != nil && l.Clock().Sub(g.at) < toldFor {
		return g.Leaderless
	}
	return cluster.Leaderless{}
}
