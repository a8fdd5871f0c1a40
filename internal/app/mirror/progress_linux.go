package mirror

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"
)

// findings remembers why files are not mirrored exactly. It ignores further files once it has more than MaxLeftOut.
type findings struct {
	mu      sync.Mutex
	reasons map[string]Reason
	summary *Findings // nil after a change
}

// set records a finding, or removes it if the reason is empty. It returns the number of findings.
func (f *findings) set(p string, reason Reason) int {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.reasons == nil {
		f.reasons = map[string]Reason{}
	}
	switch {
	case f.reasons[p] == reason:
	case reason == "":
		delete(f.reasons, p)
		f.summary = nil
	case len(f.reasons) <= MaxLeftOut:
		f.reasons[p], f.summary = reason, nil
	}
	return len(f.reasons)
}

func (f *findings) get(p string) Reason {
	f.mu.Lock()
	defer f.mu.Unlock()
	return f.reasons[p]
}

func (f *findings) paths() []string {
	f.mu.Lock()
	defer f.mu.Unlock()
	return slices.Collect(maps.Keys(f.reasons))
}

// removeWithin removes the findings at and below a path, and returns their paths.
func (f *findings) removeWithin(top string) (removed []string) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for p := range f.reasons {
		if top == "." || isWithin(p, top) {
			delete(f.reasons, p)
			removed, f.summary = append(removed, p), nil
		}
	}
	return removed
}

func (f *findings) report() Findings {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.summary == nil {
		f.summary = &Findings{Count: len(f.reasons)}
		for _, p := range slices.Sorted(maps.Keys(f.reasons))[:min(len(f.reasons), maxNamed)] {
			f.summary.Files = append(f.summary.Files, Finding{p, f.reasons[p]})
		}
	}
	return *f.summary
}

// maxNamed is the number of files that a report names.
const maxNamed = 10

// A gauge measures a sender's progress, and estimates the time that is left.
type gauge struct {
	mu       sync.Mutex
	progress SendProgress
	// The rate is recentBytes in recentTime. Both only count while the sender works, and fade as it works on.
	recentBytes  float64
	recentTime   time.Duration
	workingSince time.Time // zero while the sender waits for changes
}

// fileCost is the number of bytes that take as long as the handling of one file.
const fileCost = 4096

func (g *gauge) update(change func(p *SendProgress)) {
	g.mu.Lock()
	defer g.mu.Unlock()
	change(&g.progress)
}

func (g *gauge) step() { g.update(func(p *SendProgress) { p.Steps++ }) }

// advance counts bytes that have been sent or found to be the same.
func (g *gauge) advance(bytes int64) {
	g.update(func(p *SendProgress) {
		p.Steps++
		p.PendingBytes = max(p.PendingBytes-bytes, 0)
		if p.IsCatchingUp {
			p.DoneBytes += bytes
		}
		g.recentBytes += float64(max(bytes, fileCost))
	})
}

func (g *gauge) setWorking(isWorking bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.countTime()
	if g.workingSince = (time.Time{}); isWorking {
		g.workingSince = time.Now()
	}
}

func (g *gauge) countTime() {
	if !g.workingSince.IsZero() {
		g.recentTime += time.Since(g.workingSince)
		g.workingSince = time.Now()
	}
	if g.recentTime > 20*time.Second {
		g.recentBytes, g.recentTime = g.recentBytes/2, g.recentTime/2
	}
}

func (g *gauge) report() SendProgress {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.countTime()
	p := g.progress
	left := p.PendingBytes
	if p.IsCatchingUp && p.TotalBytes > 0 {
		p.TotalBytes = max(p.TotalBytes, p.DoneBytes)
		left = p.TotalBytes - p.DoneBytes
	}
	// Until there are measurements, the estimate assumes 100 Mbit/s.
	rate := (g.recentBytes + 1.25e6) / (g.recentTime.Seconds() + 0.1)
	p.TimeLeft = time.Duration(min(float64(left)/rate, 1e9) * float64(time.Second))
	return p
}

// everySecond calls a function every second until ctx ends.
func everySecond(ctx context.Context, call func()) {
	for tick := time.Tick(time.Second); ; {
		select {
		case <-tick:
			call()
		case <-ctx.Done():
			return
		}
	}
}
