package deadline

import (
	"slices"
	"time"

	"hacluster/internal/backoff"
)

const (
	minRestartDelay   = 50 * time.Millisecond
	maxRestartDelay   = 5 * time.Second // between two starts of an agent that keeps dying
	stableUptime      = 10 * time.Second
	storeFailureDelay = time.Second
	maxStoreFailures  = 3 // in a row, after which the supervisor ends and is started again
)

// NoExitCode is the exit code of an agent that could not be started, or that a signal has ended.
const NoExitCode = -1

// RestartPolicy decides whether another agent is started after one has ended.
type RestartPolicy struct {
	FatalCodes       []int // exit codes after which the agent is not restarted: a restart would not help
	StoreFailureCode int   // exit code of an agent whose store cannot be written; 0: none
	// the service manager restarts the supervisor when it ends with Broken, and the new one sees the current mounts
	CanRestartSupervisor bool

	delay                time.Duration
	storeFailures        int  // agents in a row that ended because their store cannot be written
	storeFailurePersists bool // since before this supervisor: a disk can stay full for days
}

// RestartDecision is what follows the end of an agent.
type RestartDecision int

// What follows.
const (
	RestartAgent      RestartDecision = iota // after a pause
	Exit                                     // the supervisor ends, too
	RestartSupervisor                        // the supervisor ends, to be started with a fresh view of the file systems
)

// InheritStoreFailure records that the previous supervisor ended with Renew.
func (s *RestartPolicy) InheritStoreFailure() { s.storeFailures, s.storeFailurePersists = 1, true }

// FollowsStoreFailure reports whether the next agent follows one whose store could not be written.
func (s *RestartPolicy) FollowsStoreFailure() bool { return s.storeFailures > 0 }

// AgentExited decides what follows the end of an agent that ran for a while.
func (s *RestartPolicy) AgentExited(code int, uptime time.Duration) (RestartDecision, time.Duration) {
	if slices.Contains(s.FatalCodes, code) {
		return Exit, 0
	}
	if uptime > stableUptime {
		s.delay = 0
	}
	if code != 0 && code == s.StoreFailureCode {
		s.storeFailures++
		s.delay = max(s.delay, storeFailureDelay)
		if s.storeFailurePersists {
			s.delay = maxRestartDelay
		}
	} else {
		s.storeFailures, s.storeFailurePersists = 0, false
	}
	if s.CanRestartSupervisor && s.storeFailures >= maxStoreFailures {
		return RestartSupervisor, 0
	}
	delay := s.delay
	s.delay = backoff.Policy{Initial: minRestartDelay, Max: maxRestartDelay}.Next(delay)
	return RestartAgent, delay
}
