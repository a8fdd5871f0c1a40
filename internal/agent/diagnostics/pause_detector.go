// Pause detection measures how long other nodes were paused, for example by a snapshot of a virtual machine.
// `hactl validate` and `hactl why` show the results.
//
// Each heartbeat carries how long its sender has been running. That time does not advance during a pause,
// whether the hypervisor stops the guest's clock or not. The receiver subtracts it from its own clock, which
// gives the sender's lag. A pause of the sender raises the lag permanently. A network outage, or a pause of
// the receiver, raises it only for the heartbeats that were delayed. A reboot starts a new process, whose lag
// is not compared with that of the old one.

package diagnostics

import (
	"time"

	"hacluster/internal/core/cluster"
)

// jitter is the largest delay that counts as ordinary scheduling or network latency.
const jitter = 100 * time.Millisecond

// The lag is stable once stableCount heartbeats that span at least stableFor agree on it.
const (
	stableCount = 4
	stableFor   = time.Second
)

// Stopwatch measures how long this process has been running, without its pauses. The zero value is ready.
type Stopwatch struct {
	last    time.Time
	running time.Duration
}

// Advance records that the process runs at now. due is when its timer was to wake it at the latest.
func (s *Stopwatch) Advance(now, due time.Time) {
	if !s.last.IsZero() {
		elapsed := now.Sub(s.last)
		if late := min(now.Sub(due), elapsed); late > jitter {
			elapsed -= late
		}
		s.running += elapsed
	}
	s.last = now
}

// Running returns the measured time.
func (s *Stopwatch) Running() time.Duration { return s.running }

// Sample is a received heartbeat.
type Sample struct {
	Process string        // identifies the sending process
	Running time.Duration // reading of the sender's Stopwatch
	At      time.Time     // arrival time on the receiver's boot-time clock
}

// lagSince returns how much more time has passed here than for the sender, since an earlier sample.
func (s Sample) lagSince(earlier Sample) time.Duration {
	return s.At.Sub(earlier.At) - max(0, s.Running-earlier.Running)
}

// pauseDetector finds the pauses of one node. It is pure.
type pauseDetector struct {
	previous Sample
	baseline Sample // the latest sample with a stable lag
	level    Sample // the first of the latest samples that agree on the lag
	agreeing int    // the number of these samples

	// The largest rise of the lag between two consecutive samples since the baseline. It keeps a series of short pauses
	// from being reported as a single long one.
	jump   time.Duration
	jumpAt time.Time
}

// observe takes the node's next heartbeat. It returns a pause once the lag is stable again, and otherwise a length of 0.
func (d *pauseDetector) observe(s Sample) (length time.Duration, end time.Time) {
	if d.agreeing == 0 || s.Process != d.previous.Process {
		*d = pauseDetector{previous: s, baseline: s, level: s}
	}
	if jump := s.lagSince(d.previous); jump > d.jump {
		d.jump, d.jumpAt = jump, s.At
	}
	d.previous = s
	if s.lagSince(d.level).Abs() > jitter {
		d.level, d.agreeing = s, 0
	}
	d.agreeing++
	if d.agreeing < stableCount || s.At.Sub(d.level.At) < stableFor {
		return 0, time.Time{}
	}
	length = min(s.lagSince(d.baseline), d.jump)
	drift := s.At.Sub(d.baseline.At) / 200 // the clocks drift apart during a long network outage
	d.baseline, d.jump = s, 0
	if length < max(cluster.MinPause, drift) {
		return 0, time.Time{}
	}
	return length, d.jumpAt
}
