package deadline

import (
	"slices"
	"time"

	"hacluster/internal/base/backoff"
)

const (
	minRestartDelay   = 50 * time.Millisecond
	maxRestartDelay   = 5 * time.Second
	stableUptime      = 10 * time.Second
	storeFailureDelay = time.Second
	maxStoreFailures  = 3 // consecutive failures after which the supervisor is restarted too
)

// NoExitCode stands for the exit code of an agent that could not be started or was killed by a signal.
const NoExitCode = -1

// RestartPolicy decides whether and when to restart an agent that has exited.
type RestartPolicy struct {
	FatalCodes       []int // exit codes after which a restart would not help
	StoreFailureCode int   // exit code of an agent that cannot write to its Raft store; 0 if there is none
	// CanRestartSupervisor is true if a service manager restarts the supervisor when it exits with
	// StoreFailureCode.
	CanRestartSupervisor bool

	delay                time.Duration
	storeFailures        int  // consecutive exits with StoreFailureCode
	storeFailurePersists bool // whether they began under a previous supervisor; a disk can stay full for days
}

// RestartDecision is what the supervisor does after the agent has exited.
type RestartDecision int

// The possible decisions.
const (
	RestartAgent      RestartDecision = iota // start a new agent after a delay
	Exit                                     // exit permanently
	RestartSupervisor                        // exit in order to be restarted with the current mounts
)

// InheritStoreFailure records that the previous supervisor exited with RestartSupervisor.
func (p *RestartPolicy) InheritStoreFailure() {
	p.storeFailures = 1
	p.storeFailurePersists = true
}

// FollowsStoreFailure reports whether the last agent exited because it could not write to its store.
func (p *RestartPolicy) FollowsStoreFailure() bool { return p.storeFailures > 0 }

// AgentExited records the exit of an agent, and returns the decision and the delay before the restart. The
// delay grows exponentially until an agent runs for longer than stableUptime.
func (p *RestartPolicy) AgentExited(code int, uptime time.Duration) (RestartDecision, time.Duration) {
	if slices.Contains(p.FatalCodes, code) {
		return Exit, 0
	}
	if uptime > stableUptime {
		p.delay = 0
	}
	if code != 0 && code == p.StoreFailureCode {
		p.storeFailures++
		p.delay = max(p.delay, storeFailureDelay)
		if p.storeFailurePersists {
			p.delay = maxRestartDelay
		}
	} else {
		p.storeFailures = 0
		p.storeFailurePersists = false
	}
	if p.CanRestartSupervisor && p.storeFailures >= maxStoreFailures {
		return RestartSupervisor, 0
	}
	delay := p.delay
	p.delay = backoff.Policy{Initial: minRestartDelay, Max: maxRestartDelay}.Next(delay)
	return RestartAgent, delay
}
