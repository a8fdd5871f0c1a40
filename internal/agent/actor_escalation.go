package agent

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/supervisor"
)

// stepQueue keeps the steps after failed stops until the cluster's history has them.
type stepQueue struct {
	mu    sync.Mutex
	steps []cluster.Step
	wake  func()
}

// newStepQueue takes wake to wake the act loop, which reports the steps.
func newStepQueue(wake func()) *stepQueue { return &stepQueue{wake: wake} }

// add adds a step.
func (l *stepQueue) add(s cluster.Step) {
	l.mu.Lock()
	l.steps = append(l.steps, s)
	//safeguard:escalation-grows
	l.steps = slices.Clone(l.steps[max(0, len(l.steps)-cluster.MaxSteps):])
	l.mu.Unlock()
	l.wake()
}

// addSupervisorActions notes the actions of the supervisor. At the end of a lease both remove the addresses: if the agent had begun
// before, there is nothing to report.
func (l *stepQueue) addSupervisorActions(told []supervisor.Action, gaveUp func(a netip.Addr, before time.Time) bool) {
	for _, t := range told {
		if t.Killed {
			l.add(cluster.Step{Kind: cluster.StepKilled, Why: t.Why, At: t.At})
			continue
		}
		if len(t.Removed) > 0 && !slices.ContainsFunc(t.Removed, func(a netip.Addr) bool { return !gaveUp(a, t.At) }) {
			continue
		}
		l.add(cluster.Step{Group: t.Group, Resource: t.Resource, Kind: cluster.StepSupervisor, Why: t.Why, At: t.At})
	}
}

// pending are the steps that the history of the state does not have yet; the others are forgotten.
func (l *stepQueue) pending(st cluster.State, node string) []cluster.Step {
	l.mu.Lock()
	defer l.mu.Unlock()
	//safeguard:escalation-repeats
	//safeguard:escalation-forgets
	l.steps = slices.DeleteFunc(l.steps, func(s cluster.Step) bool { return st.Recorded(node, s) })
	if len(l.steps) == 0 {
		return nil // equal to the previous report, so that nothing is sent for it
	}
	return slices.Clone(l.steps)
}
