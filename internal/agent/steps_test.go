package agent

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reporting"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/guard/supervisor"
)

func TestStepQueueDropsRecordedSteps(t *testing.T) {
	q := newStepQueue(func() {})
	vip := netip.MustParseAddr("10.0.0.5")
	q.addSupervisorActions(nil, time.UnixMilli(1500))
	q.addSupervisorActions([]supervisor.Action{{Group: "web", Resource: "svc", Reason: "cannot be proven",
		At: time.Unix(1, 0)},
		// The agent was running: both processes act when a lease expires.
		{Reason: "the agent had not acted", At: time.Unix(2, 0), Removed: []netip.Addr{vip}}}, time.Unix(3, 0))
	steps := q.pending(cluster.State{}, "n1")
	if len(steps) != 1 || steps[0].Kind != cluster.StepSupervisor {
		t.Fatalf("the supervisor's action is missing: %+v", steps)
	}
	sc, err := stateWithStep("n1", steps[0])
	if err != nil {
		t.Fatal(err)
	}
	if left := q.pending(sc, "n1"); left != nil {
		t.Errorf("still reported: %+v", left)
	}
	q.addSupervisorActions([]supervisor.Action{{Reason: "the agent had not acted", At: time.Unix(1, 0),
		Removed: []netip.Addr{vip}}},
		time.Unix(3, 0))
	if len(q.pending(sc, "n1")) != 1 {
		t.Error("the supervisor's action for the previous agent is not reported")
	}
	for range 2 * cluster.MaxSteps {
		q.add(cluster.Step{Kind: cluster.StepKill, At: time.Now()})
	}
	if n := len(q.pending(sc, "n1")); n > cluster.MaxSteps {
		t.Errorf("%d steps are kept", n)
	}
}

// stateWithStep returns a state in which a leader has recorded one step.
func stateWithStep(node string, step cluster.Step) (cluster.State, error) {
	st := cluster.State{}
	v := scheduler.View{Nodes: map[string]scheduler.Node{
		node: {Report: cluster.Report{Steps: []cluster.Step{step}}}}}
	d := scheduler.DecideAndReport(cluster.Policy{}, st, v, time.Unix(2, 0), reporting.Report)
	if len(d.Commands) != 1 {
		return st, fmt.Errorf("%d commands for one step", len(d.Commands))
	}
	st, _ = st.Apply(d.Commands[0])
	return st, nil
}

func TestSupervisorKillIsRecorded(t *testing.T) {
	q := newStepQueue(func() {})
	q.addSupervisorActions([]supervisor.Action{{Killed: true}}, time.Now())
	if steps := q.pending(cluster.State{}, "n1"); len(steps) != 1 || steps[0].Reason("n1").Cause != cluster.CauseKilled {
		t.Errorf("%+v", steps)
	}
}
