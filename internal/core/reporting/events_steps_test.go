package reporting

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

func TestReportedStepsAreRecordedOnce(t *testing.T) {
	fx := newFixture(t)
	at := time.Date(2026, 1, 2, 3, 4, 5, 6e6, time.UTC)
	kill := cluster.Step{Group: "web", Resource: "tomcat", Kind: cluster.StepKill, Why: catalog.Quote("not within 1m0s"), At: at}
	blocked := cluster.Step{Group: "web", Resource: "tomcat", Kind: cluster.StepBlocked,
		Why: catalog.Quote("process 12 is in state D"),
		At:  at.Add(time.Second)}
	report := func(steps ...cluster.Step) {
		n := fx.view.Nodes["n1"]
		n.Report.Steps = steps
		fx.view.Nodes["n1"] = n
	}
	notes := func() (out []cluster.Proposal) {
		for _, c := range fx.decide().Commands {
			if c.Kind() == cluster.CmdNote {
				out = append(out, c)
			}
		}
		return out
	}
	report(kill, blocked)
	proposed := notes()
	if len(proposed) != 2 {
		t.Fatalf("%d notes are proposed, want 2: %+v", len(proposed), proposed)
	}
	want := catalog.New(catalog.KillUnconfirmed, "resource", "tomcat", "node", "n1").With(blocked.Why)
	if r := proposed[1].Reason; r.Rule != cluster.RuleEscalation || !r.Message.Equal(want) ||
		proposed[1].Group() != "web" || proposed[1].Node() != "n1" {
		t.Errorf("got %+v, want %q", proposed[1], want)
	}
	for range 2 { // Successive leaders may propose the same events.
		for _, c := range proposed {
			fx.state, _ = fx.state.Apply(c)
		}
	}
	events := 0
	for _, e := range fx.state.Events {
		if e.Reason.Rule == cluster.RuleEscalation {
			events++
		}
	}
	if events != 2 {
		t.Errorf("%d events of two steps", events)
	}
	if !fx.state.HasRecorded("n1", kill) || fx.state.HasRecorded("n2", kill) {
		t.Error("a node cannot tell that its step is in the history")
	}
	if n := notes(); len(n) != 0 {
		t.Errorf("proposed again: %+v", n)
	}
	kill.At = at.Add(time.Minute)
	report(kill, blocked)
	if n := notes(); len(n) != 1 {
		t.Errorf("the same step at another time is another event: %+v", n)
	}
}

// Old events drop out of the log, but the last report of a lost node stays forever.
func TestStepsOfLostNodeAreIgnored(t *testing.T) {
	fx := newFixture(t)
	n := fx.view.Nodes["n3"]
	n.Report.Steps = []cluster.Step{{Group: "web", Resource: "tomcat", Kind: cluster.StepBlocked,
		Why: catalog.Quote("process 12 is in state D"), At: clustertest.Wall}}
	fx.view.Nodes["n3"] = n
	steps := func() (n int) {
		for _, c := range fx.decide().Commands {
			if c.Kind() == cluster.CmdNote {
				n++
			}
		}
		return n
	}
	if got := steps(); got != 1 {
		t.Fatalf("%d notes of a node that speaks, want 1", got)
	}
	fx.setSilent("n3", time.Hour)
	fx.editNode("n3", func(n *cluster.NodeState) { n.Lost = true })
	if got := steps(); got != 0 {
		t.Errorf("%d notes of a node that is lost", got)
	}
}
