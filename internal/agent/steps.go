package agent

import (
	"slices"
	"sync"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/guard/supervisor"
)

// stepQueue holds local occurrences (cluster.Step), such as the escalation of a failed stop, until the leader
// has recorded them in the event log. The node repeats them in each report until then.
type stepQueue struct {
	mu    sync.Mutex
	steps []cluster.Step
	wake  func()

	firstPass time.Time // when the reconcile loop first called addSupervisorActions
}

// newStepQueue returns an empty queue. It calls wake after each new step, so that the step is reported
// promptly.
func newStepQueue(wake func()) *stepQueue { return &stepQueue{wake: wake} }

// add queues a step. If the queue is full, as may happen without a leader, the oldest step is dropped.
func (q *stepQueue) add(s cluster.Step) {
	q.mu.Lock()
	q.steps = append(q.steps, s)
	q.steps = slices.Clone(q.steps[max(0, len(q.steps)-cluster.MaxSteps):])
	q.mu.Unlock()
	q.wake()
}

// addSupervisorActions queues what the supervisor has done. The reconcile loop calls it in every pass, with the wall clock.
func (q *stepQueue) addSupervisorActions(actions []supervisor.Action, now time.Time) {
	if q.firstPass.IsZero() {
		q.firstPass = now
	}
	for _, action := range actions {
		if action.Killed {
			q.add(cluster.Step{Kind: cluster.StepKilled, Why: catalog.Quote(action.Reason), At: action.At})
			continue
		}

		// When a lease expires, both processes remove the VIPs, and the supervisor is usually faster. It also kills an agent
		// that does not respond to the expiry, so an agent that was running then and is still running has not failed.
		if len(action.Removed) > 0 && action.At.After(q.firstPass) {
			continue
		}
		q.add(cluster.Step{
			Group:    action.Group,
			Resource: action.Resource,
			Kind:     cluster.StepSupervisor,
			Why:      catalog.Quote(action.Reason),
			At:       action.At,
		})
	}
}

// pending drops the steps that st has recorded for node, and returns the rest.
func (q *stepQueue) pending(st cluster.State, node string) []cluster.Step {
	q.mu.Lock()
	defer q.mu.Unlock()
	//safeguard:escalation-forgets
	q.steps = slices.DeleteFunc(q.steps, func(s cluster.Step) bool { return st.HasRecorded(node, s) })
	if len(q.steps) == 0 {
		return nil // an empty slice would differ from the previous report, which would be sent again
	}
	return slices.Clone(q.steps)
}
