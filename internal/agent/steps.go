package agent

import (
	"net/netip"
	"slices"
	"sync"
	"time"

	"hacluster/internal/catalog"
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
func (q *stepQueue) add(s cluster.Step) {
	q.mu.Lock()
	q.steps = append(q.steps, s)
	q.steps = slices.Clone(q.steps[max(0, len(q.steps)-cluster.MaxSteps):])
	q.mu.Unlock()
	q.wake()
}

// addSupervisorActions queues what the supervisor has done. When a lease expires, both processes remove the VIPs. That
// is reported only if the agent was late.
func (q *stepQueue) addSupervisorActions(actions []supervisor.Action,
	removedByAgent func(a netip.Addr, before time.Time) bool) {
	for _, action := range actions {
		if action.Killed {
			q.add(cluster.Step{Kind: cluster.StepKilled, Why: catalog.Quote(action.Reason), At: action.At})
			continue
		}
		agentWasLate := slices.ContainsFunc(action.Removed, func(a netip.Addr) bool { return !removedByAgent(a, action.At) })
		if len(action.Removed) > 0 && !agentWasLate {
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
