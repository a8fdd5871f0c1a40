package admin

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// A scope that is in maintenance mode only as part of a larger scope stays in it, and the reply must say so.
func TestEndMaintenanceWithoutMatchingScope(t *testing.T) {
	of := func(s cluster.Scope) cluster.Maintenances { return cluster.Maintenances{{Scope: s}} }
	for name, c := range map[string]struct {
		all        cluster.Maintenances
		req        api.MaintenanceRequest
		want, hint string // of the refusal; empty if the request succeeds
	}{
		"nothing is":      {nil, api.MaintenanceRequest{Node: "n1"}, "", ""},
		"another node is": {of(cluster.Scope{Node: "n2"}), api.MaintenanceRequest{Node: "n1"}, "", ""},
		"the cluster is": {of(cluster.Scope{}), api.MaintenanceRequest{Node: "n1"}, "it is on for the cluster",
			"`hactl maintenance off --all`"},
		"the group of it is": {of(cluster.Scope{Group: "g"}), api.MaintenanceRequest{Group: "g", Resource: "r"},
			"it is on for group g", "g`"},
		"a resource of it only": {of(cluster.Scope{Group: "g", Resource: "r"}), api.MaintenanceRequest{Group: "g"}, "", ""},
	} {
		c.req.Off = true
		b := &Backend{Raft: fakeRaft{state: cluster.State{Maintenance: c.all}}}
		r, err := b.setMaintenance(t.Context(), c.req)
		refusal := api.Error{}
		if err != nil {
			refusal = *api.AsError(err)
		}
		if r.Unchanged != (c.want == "") || !strings.Contains(refusal.Message, c.want) ||
			!strings.Contains(refusal.Hint, c.hint) {
			t.Errorf("%s: %+v, %+v", name, r, refusal)
		}
	}
}

func TestResumeWarnsAboutMaintenance(t *testing.T) {
	st := cluster.State{Nodes: map[string]cluster.NodeState{"n1": {Admin: cluster.AdminUp},
		"n2": {Admin: cluster.AdminUp}}}
	st.Maintenance = cluster.Maintenances{{Scope: cluster.Scope{Node: "n1"}}}
	b := &Backend{Raft: fakeRaft{state: st}}
	for node, want := range map[string]bool{"n1": true, "n2": false} {
		r, err := b.setNodeState(t.Context(), cluster.AdminUp, api.DrainRequest{Node: node})
		if err != nil || strings.Contains(strings.Join(r.Warnings, ""), "`hactl maintenance off --node n1`") != want {
			t.Errorf("%s: %+v, %v", node, r, err)
		}
	}
}

func TestShorteningMaintenanceWarns(t *testing.T) {
	of := func(group string, hour int) (m cluster.Maintenance) {
		if m.Group = group; hour > 0 {
			m.Until = time.Date(2026, 3, 1, hour, 0, 0, 0, time.UTC)
		}
		return m
	}
	for _, c := range []struct {
		old, next cluster.Maintenance
		warnings  int
	}{{of("web", 9), of("web", 8), 1}, {of("web", 0), of("web", 8), 1}, {of("web", 8), of("web", 9), 0},
		{of("web", 8), of("web", 0), 0}, {of("job", 9), of("web", 8), 0}} {
		if got := warnMaintenanceShortened(cluster.Maintenances{c.old}, c.next); len(got) != c.warnings {
			t.Errorf("%+v: %q", c, got)
		}
	}
}

func TestFailbackOfAColdGroupIsAnOutage(t *testing.T) {
	for code, want := range map[catalog.Code]bool{catalog.PreviewMove: false, catalog.PreviewColdMove: true} {
		var reply api.Reply
		if addMoves(&reply, []catalog.Message{catalog.New(code, "group", "web", "to", "n1")}); reply.Outage != want {
			t.Errorf("%s: %+v", code, reply)
		}
	}
}
