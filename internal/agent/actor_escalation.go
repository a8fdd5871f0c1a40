package agent

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/supervisor"
)

// stepQueue holds local occurrences (cluster.Step), such as the escalation of a failed stop, until the leader
// has recorded them in the event log. The node repeats them in each report until then.
type stepQueue struct {
	mu    sync.Mutex
	steps []cluster.Step
	wake  func()
}

// newStepQueue returns an empty queue. It calls wake after each new step, so that the step is reported
// promptly.
func newStepQueue(wake func()) *stepQueue { return &stepQueue{wake: wake} }

// add queues a step. If the queue is full, as may happen without a leader, the oldest step is dropped.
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

// pending drops the steps that st has recorded for node, and returns the rest.
func (l *stepQueue) pending(st cluster.State, node string) []cluster.Step {
	l.mu.Lock()
	defer l.mu.Unlock()
	//safeguard:escalation-repeats
	//safeguard:escalation-forgets
	l.steps = slices.DeleteFunc(l.steps, func(s cluster.Step) bool { return st.HasRecorded(node, s) })
	if len(l.steps) == 0 {
		return nil // an empty slice would differ from the previous report, which would be sent again
	}
	return slices.Clone(l.steps)
}
