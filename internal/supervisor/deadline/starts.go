package deadline

import (
	"slices"
	"time"

	"hacluster/internal/backoff"
)

const (
	minPause     = 50 * time.Millisecond
	maxPause     = 5 * time.Second // between two starts of an agent that keeps dying
	healthyRun   = 10 * time.Second
	brokenPause  = time.Second
	brokenStarts = 3 // in a row, after which the supervisor ends and is started again
)

// Unstarted is the exit code of an agent that could not be started, or that a signal has ended.
const Unstarted = -1

// Starts decides whether another agent is started after one has ended.
type Starts struct {
	Final  []int // exit codes after which the agent is not restarted: a restart would not help
	Broken int   // exit code of an agent whose store cannot be written; 0: none
	// the service manager restarts the supervisor when it ends with Broken, and the new one sees the current mounts
	Renewed bool

	pause   time.Duration
	broken  int  // agents in a row that ended because their store cannot be written
	lasting bool // since before this supervisor: a disk can stay full for days
}

// After is what follows the end of an agent.
type After int

// What follows.
const (
	StartAgain After = iota // after a pause
	End                     // the supervisor ends, too
	Renew                   // the supervisor ends, to be started with a fresh view of the file systems
)

// StoreBroken records that the previous supervisor ended with Renew.
func (s *Starts) StoreBroken() { s.broken, s.lasting = 1, true }

// AfterBroken reports whether the next agent follows one whose store could not be written.
func (s *Starts) AfterBroken() bool { return s.broken > 0 }

// Ended decides what follows the end of an agent that ran for a while.
func (s *Starts) Ended(code int, ran time.Duration) (After, time.Duration) {
	if slices.Contains(s.Final, code) {
		return End, 0
	}
	if ran > healthyRun {
		s.pause = 0
	}
	if code != 0 && code == s.Broken {
		s.broken++
		s.pause = max(s.pause, brokenPause)
		if s.lasting {
			s.pause = maxPause
		}
	} else {
		s.broken, s.lasting = 0, false
	}
	if s.Renewed && s.broken >= brokenStarts {
		return Renew, 0
	}
	pause := s.pause
	s.pause = backoff.Policy{Initial: minPause, Max: maxPause}.Next(pause)
	return StartAgain, pause
}
