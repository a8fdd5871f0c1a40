package diagnostics

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/cluster"
)

const (
	pausesFile = "pauses.json"
	// latestPausesKept is how many of a node's latest pauses are kept, in addition to its longest pause of each day.
	latestPausesKept = 8
)

// PauseRecorder records the pauses of the other nodes in the data directory. It is safe for concurrent use.
type PauseRecorder struct {
	path    string
	log     *slog.Logger
	changed chan struct{}

	mu        sync.Mutex
	detectors map[string]pauseDetector
	pauses    []cluster.Pause // oldest first; replaced, never modified
}

// OpenPauseRecorder reads the records of previous processes. A damaged file is logged and ignored.
func OpenPauseRecorder(dataDir string, log *slog.Logger) *PauseRecorder {
	r := &PauseRecorder{path: filepath.Join(dataDir, pausesFile), log: log, changed: make(chan struct{}, 1),
		detectors: map[string]pauseDetector{}}
	var saved []cluster.Pause
	text, err := os.ReadFile(r.path)
	if err == nil {
		err = json.Unmarshal(text, &saved)
	}
	if err == nil {
		r.pauses = prunePauses(saved, time.Now())
	} else if !errors.Is(err, fs.ErrNotExist) {
		log.Warn("failed to read the recorded pauses; starting a new record", "file", r.path, "err", err)
	}
	return r
}

// Observe takes a heartbeat that has just arrived from a node. It does not wait for the disk.
func (r *PauseRecorder) Observe(node string, s Sample) {
	r.mu.Lock()
	defer r.mu.Unlock()
	d := r.detectors[node]
	length, end := d.observe(s)
	r.detectors[node] = d
	if length == 0 {
		return
	}
	now := time.Now().UTC()
	p := cluster.Pause{Node: node, End: now.Add(end.Sub(s.At)), Length: length.Round(time.Millisecond)}
	r.pauses = prunePauses(append(slices.Clone(r.pauses), p), now)
	clock.Wake(r.changed)
}

// Pauses returns the records, oldest first. The caller must not modify them.
func (r *PauseRecorder) Pauses() []cluster.Pause {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.pauses
}

// Run saves the records after each change, until ctx ends.
func (r *PauseRecorder) Run(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.changed:
			r.save()
		}
	}
}

func (r *PauseRecorder) save() {
	text, err := json.Marshal(r.Pauses())
	if err == nil {
		err = fsutil.WritePrivateFile(r.path, text)
	}
	if err != nil {
		r.log.Warn("failed to save the recorded pauses", "file", r.path, "err", err)
	}
}

// prunePauses bounds the records. However many short pauses follow, the longest pause of each node and day stays.
func prunePauses(all []cluster.Pause, now time.Time) (kept []cluster.Pause) {
	type nodeDay struct{ node, day string }
	dayOf := func(p cluster.Pause) nodeDay { return nodeDay{p.Node, p.End.UTC().Format(time.DateOnly)} }
	longest, remaining := map[nodeDay]cluster.Pause{}, map[string]int{}
	for _, p := range all {
		remaining[p.Node]++
		if p.Length >= longest[dayOf(p)].Length {
			longest[dayOf(p)] = p
		}
	}
	for _, p := range all {
		remaining[p.Node]--
		if now.Sub(p.End).Abs() > cluster.PauseRetention {
			continue
		}
		if remaining[p.Node] < latestPausesKept || p == longest[dayOf(p)] {
			kept = append(kept, p)
		}
	}
	return kept
}
