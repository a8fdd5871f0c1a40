package scheduler

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
)

// applyRecords applies what the scheduler records about the recovery of the group.
func (fx *fixture) applyRecords(t *testing.T) {
	t.Helper()
	for _, c := range fx.decide().Commands {
		if c.Kind() == cluster.CmdRecovery {
			fx.state = clustertest.Apply(t, fx.state, c)
		}
	}
}

// whyNotReady returns the code with which the status explains that a standby is not ready, or "".
func (fx *fixture) whyNotReady(node string) catalog.Code {
	for _, target := range Standbys(fx.state.Policy, fx.state, fx.view, fx.now)["web"] {
		if target.Node == node {
			return target.Why.Code
		}
	}
	return catalog.NoSuchNode
}

func TestFailedCheckDelaysSwitchoverButNotFailover(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.report("n2", cluster.GroupReport{Ready: true, FailedCheck: obstacle("tomcat", "no Java")})
	if code := fx.whyNotReady("n2"); code != catalog.NodeFailsCheck {
		t.Errorf("n2 is not ready because of %q", code)
	}
	nextOwner := func() string {
		pl := newPlacer(newSnapshot(fx.state.Policy, fx.state, fx.view, fx.now))
		to, _ := pl.pickOwner(fx.state.Policy.Groups[0], Reserved, "n1", catalog.Quote("lost"))
		return to.Node
	}
	if to := nextOwner(); to != "n3" {
		t.Errorf("failover to %q although n3 is ready", to)
	}
	fx.setSilent("n3", time.Minute)
	if to := nextOwner(); to != "n2" {
		t.Errorf("failover to %q although only n2 is left", to)
	}
	if _, refusal := PlanMove(fx.state.Policy, fx.state, fx.view, fx.now, "web", "n2"); refusal == nil || !refusal.StandbyNotReady {
		t.Error("a switchover would not wait")
	}
}

func TestFailedStartLastsUntilFilesChange(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	reportTomcat := func(r cluster.ResourceReport) {
		fx.report("n1", cluster.GroupReport{Resources: map[string]cluster.ResourceReport{"tomcat": r}})
		fx.applyRecords(t)
	}
	reportTomcat(cluster.ResourceReport{State: cluster.StateOnline})
	reportTomcat(cluster.ResourceReport{State: cluster.StateFailed})
	fx.editGroup(func(g *cluster.GroupState) { g.Owner = "n2" })
	fx.report("n2", cluster.GroupReport{})
	for _, step := range []struct {
		fingerprint string // empty while the service stops, and after a restart of the agent
		want        catalog.Code
	}{
		{"", catalog.NodeFailedLastStart}, {"a", catalog.NodeFailedLastStart}, {"", catalog.NodeFailedLastStart},
		{"a", catalog.NodeFailedLastStart}, {"b", ""},
	} {
		fx.report("n1", cluster.GroupReport{Ready: true, Fingerprint: step.fingerprint})
		fx.applyRecords(t)
		if got := fx.whyNotReady("n1"); got != step.want {
			t.Fatalf("with fingerprint %q: got %q, want %q", step.fingerprint, got, step.want)
		}
		_, refusal := PlanMove(fx.state.Policy, fx.state, fx.view, fx.now, "web", "n1")
		if failsImmediately := refusal != nil && refusal.NeedsRepair; failsImmediately != (step.want != "") {
			t.Errorf("with fingerprint %q: a switchover gets %+v", step.fingerprint, refusal)
		}
	}
}

func TestSuitabilityOfAHotStandby(t *testing.T) {
	for name, c := range map[string]struct {
		owner, standby cluster.ResourceReport
		admin          cluster.Admin
		want           Level
	}{
		"healthy":                        {upResource, upResource, cluster.AdminUp, SeenWorking},
		"slow":                           {upResource, slowResource, cluster.AdminUp, SeenWorking},
		"the same application is broken": {brokenApp("a"), brokenApp("a"), cluster.AdminUp, SeenWorking},
		"both are failing":               {erroringResource, erroringResource, cluster.AdminUp, NoWorse},
		"another application is broken":  {brokenApp("a"), brokenApp("b"), cluster.AdminUp, Doubtful},
		"the latest check has failed":    {upResource, suspectResource, cluster.AdminUp, Doubtful},
		"both hang":                      {hungResource, hungResource, cluster.AdminUp, Doubtful},
		"drained":                        {upResource, upResource, cluster.AdminDrain, Reserved},
		"drained and starting":           {upResource, startingResource, cluster.AdminDrain, Impossible},
	} {
		fx := newIncidentFixture(t)
		fx.setService("n1", c.owner)
		fx.setService("n2", c.standby)
		fx.editNode("n2", func(n *cluster.NodeState) { n.Admin = c.admin })
		got := Standbys(fx.state.Policy, fx.state, fx.view, fx.now)["web"][0]
		if got.Level != c.want || got.IsReady() != got.Why.IsZero() {
			t.Errorf("%s: level %d because %q, want %d", name, got.Level, got.Why, c.want)
		}
	}
}
