package scheduler

import (
	"cmp"
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

// One of two applications is broken on the hot standbys, so its check from outside fails too.
func TestCrashFailsOverToStandbyWithOneBrokenApplication(t *testing.T) {
	fx := newIncidentFixture(t)
	for _, standby := range []string{"n2", "n3"} {
		fx.setService(standby, cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthImpaired,
			Symptom: cluster.SymptomErrors, FailedProbes: []string{"reports"}, HasWorked: true})
		fx.editReport(standby, func(r *cluster.GroupReport) { r.Ready = true })
	}
	fx.observe("n2", "n3", cluster.OutsideFailed)
	fx.observe("n3", "n2", cluster.OutsideFailed)
	fx.setService("n1", cluster.ResourceReport{State: cluster.StateFailed, Restart: cluster.RestartPending})
	if !fx.releasesGroup() {
		t.Error("the group waits for the restart on its owner")
	}
}

// The group has moved from n2 to n1, where it passes its probes.
func TestPlannedMoveAwaitsOtherNodes(t *testing.T) {
	const waits, stays, returns = "waits", "stays", "returns"
	type seen = cluster.Observation
	recheck := func(result cluster.OutsideResult) seen { return seen{Result: result, IsRecheck: true} }
	passed := seen{Result: cluster.OutsidePassed}
	hasClients := func(fx *incidentFixture) {
		fx.editReport("n1", func(r *cluster.GroupReport) { r.HasNewClients = true })
	}
	isDraining := func(fx *incidentFixture) {
		fx.editGroup(func(gs *cluster.GroupState) { gs.Drain = &cluster.Drain{Node: "n2", To: "n1", Timeout: time.Hour} })
	}
	// In a pair, the vote and the leadership follow the group, and only voters receive reports.
	hasNewLeader := func(fx *incidentFixture) { delete(fx.view.Nodes, "n2") }
	for name, c := range map[string]struct {
		n2, n3, w seen
		after     time.Duration
		edit      func(*incidentFixture)
		want      string
	}{
		"the check passes":                {n2: passed, want: stays},
		"no result yet":                   {after: 4 * time.Second, want: waits},
		"no result at all":                {after: 5 * time.Second, want: stays},
		"a new leader has no report yet":  {edit: hasNewLeader, want: waits},
		"a new leader gets no report":     {after: 5 * time.Second, edit: hasNewLeader, want: stays},
		"the check has never passed":      {n2: seen{Result: cluster.OutsideNeverPassed}, want: stays},
		"the check failed before too":     {n2: seen{Result: cluster.OutsideFailed}, want: stays},
		"the check hangs":                 {n2: recheck(cluster.OutsidePending), after: 9 * time.Second, want: waits},
		"the check begins to fail":        {n2: recheck(cluster.OutsideFailing), after: 29 * time.Second, want: waits},
		"the check never ends":            {n2: recheck(cluster.OutsidePending), after: 2 * time.Minute, want: stays},
		"the check has failed":            {n2: recheck(cluster.OutsideFailed), want: returns},
		"clients connect meanwhile":       {n2: recheck(cluster.OutsidePending), after: 5 * time.Second, edit: hasClients, want: stays},
		"clients connect at last":         {n2: recheck(cluster.OutsideFailed), edit: hasClients, want: stays},
		"only the nodes get errors":       {n2: seen{Result: cluster.OutsideFailed, IsRecheck: true, WrongResponse: true}, edit: hasClients, want: stays},
		"another member passes":           {n2: recheck(cluster.OutsideFailing), n3: passed, want: stays},
		"the witness has no result yet":   {n2: passed, w: seen{Result: cluster.OutsidePending}, want: waits},
		"the witness begins to fail":      {n2: passed, w: recheck(cluster.OutsideFailing), after: 9 * time.Second, want: waits},
		"only an isolated witness fails":  {n2: seen{Result: cluster.OutsideNeverPassed}, w: recheck(cluster.OutsideFailed), want: stays},
		"the previous owner cannot check": {after: time.Minute, edit: isDraining, want: waits},
	} {
		fx := newIncidentFixture(t)
		fx.editPolicy(func(g *cluster.GroupPolicy) { g.HasOutsideCheck = true })
		fx.editGroup(func(gs *cluster.GroupState) { gs.Recovery.Trial.From, gs.Since = "n2", fx.view.Wall })
		for node, o := range map[string]seen{"n2": c.n2, "n3": c.n3, "w": cmp.Or(c.w, seen{Result: cluster.OutsideSkipped})} {
			o.Epoch = fx.state.Groups["web"].Epoch
			fx.editNodeReport(node, func(r *cluster.Report) { r.Outside = map[string][]seen{"web": {o}} })
		}
		if c.edit != nil {
			c.edit(fx)
		}
		fx.setTimer(timerArrived, c.after)

		got := waits
		for _, p := range Decide(fx.state.Policy, fx.state, fx.view, fx.now).Commands {
			if record, ok := p.Command.(cluster.RecordRecovery); ok && record.Recovery.Trial.From == "" {
				got = stays
			}
			if p.Reason.Cause == cluster.CauseRollback {
				got = returns
			}
		}
		if got != c.want {
			t.Errorf("%s: the group %s, want: it %s", name, got, c.want)
		}
	}
}
