package explain

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
)

func TestOperationIsTheOnlyNote(t *testing.T) {
	for want, change := range map[string]func(*history){
		"moving group web away from a (users are served): comparing files": func(h *history) {
			h.g.Owner = "a"
			h.g.Notes = []catalog.Message{catalog.New(catalog.WaitDrainStandby).With(catalog.Quote("comparing files"))}
		},
		"resource tomcat of group web is starting on b (users are not served)": func(h *history) {
			h.g.Availability, h.g.State, h.g.Resources[1].State = cluster.Starting, api.GroupPending, cluster.StateOnlinePending
		},
		"checking group web on b (users are not served): status 500": func(h *history) {
			h.g.Availability, h.st.Rolling.WaitingFor = cluster.Down, "status 500"
		},
		"waiting for a to reboot (users are served)": func(h *history) {
			h.st.Rolling.Turns[0].Step, h.st.Nodes[0].State = cluster.RollingRan, api.NodeDown
			h.st.Maintenance = cluster.Maintenances{{Scope: cluster.Scope{Node: "a"}, ForRollingRun: true}}
		},
	} {
		h := newHistory(t, cluster.Reason{Rule: cluster.RuleDrain})
		h.st.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Patch: &cluster.Patch{}, Reboot: true,
			Turns: []cluster.RollingTurn{{Node: "a", Step: cluster.RollingDraining}}}}
		change(h)
		if got := h.explain().Notes; len(got) != 1 || got[0] != "The patching of a is in progress: "+want+"." {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestDrainedOwnerWaitsForOperation(t *testing.T) {
	h := newHistory(t, cluster.Reason{Rule: cluster.RuleDrain})
	h.st.Rolling = &api.RollingStatus{RollingRun: cluster.RollingRun{Patch: &cluster.Patch{},
		Turns: []cluster.RollingTurn{{Node: "a", Step: cluster.RollingDraining}}}}
	h.g.Notes = []catalog.Message{catalog.New(catalog.WaitDrainNoTarget)}

	want := "Group web cannot leave b yet, because the patching of a has not finished on a."
	if got := h.explain().Notes; len(got) != 2 || got[1] != want {
		t.Errorf("got %q, want the operation and %q", got, want)
	}
}

func TestFailureAtTheEndOfAMoveIsOneOutage(t *testing.T) {
	const start = 40 * time.Second
	h := newHistory(t, cluster.Reason{Rule: cluster.RuleDrain})
	h.g.Move.Start, h.g.Move.Total = start, start
	h.g.Uptime = &incident.Uptime{Outages: []incident.ListedOutage{
		{Planned: true, Period: incident.Period{From: night, To: night.Add(start)}},
		{Planned: true, Period: incident.Period{From: night.Add(-time.Hour), To: night.Add(-time.Minute)}}}}
	h.resolve(newIncident(catalog.GroupDown, web, start), time.Minute)

	x := h.explain()
	if x.LastChange.Downtime != 0 {
		t.Errorf("the move has a downtime of its own: %s", x.LastChange.Downtime)
	}
	if x.AdjoiningDowntime != start {
		t.Errorf("the outage includes %s of the move", x.AdjoiningDowntime)
	}
}

func TestUsersAreNotCalledServedWhileChecksFailAfterAMove(t *testing.T) {
	served := api.GroupStatus{Availability: cluster.Up, TrialFrom: "n1"}
	failing := served
	failing.Verification.Summary = catalog.New(catalog.GroupNotVerified).With(catalog.New(catalog.VerifyFailing))
	if got := describeUsers(api.Status{}, []api.GroupStatus{failing}); got == describeUsers(api.Status{}, []api.GroupStatus{served}) {
		t.Errorf("got %q", got)
	}
}
