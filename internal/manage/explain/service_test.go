package explain

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/notify"
)

// servedOnB returns a cluster whose group is reached by another node.
func servedOnB(t *testing.T) *history {
	h := afterFailover(t)
	h.g.Verification.State = cluster.Verified
	return h
}

func TestAnswerSaysOnlyWhatWasObserved(t *testing.T) {
	failedConnector := func(node string) func(*history) {
		return func(h *history) {
			h.open(newIncident(catalog.ConnectorFailed, incident.Subject{Group: "web", Resource: "tomcat", Node: node}, 0))
		}
	}
	const none, unknown, affected = notify.ImpactNone, notify.ImpactUnknown, notify.ImpactAffected
	for _, c := range []struct {
		want   string
		impact notify.Impact
		change func(*history)
	}{
		{"Group web serves users on b, and a is ready to take over.", none, func(*history) {}},
		{"Group web serves users on b, and a is ready to take over.", none, failedConnector("a")},
		{"Group web runs on b, but users may get errors.", unknown, failedConnector("b")},
		{"Group web runs on b, and a is ready to take over.", unknown, func(h *history) { h.g.Verification = api.Verification{} }},
		{"Group web serves users on b, but no standby is ready.", none, func(h *history) { h.g.Standbys[0].Ready = false }},
		{"Group web serves users on b, but maintenance mode prevents a failover.", none, func(h *history) {
			h.st.Maintenance = cluster.Maintenances{{}}
		}},
		{"Group web serves users on b, and a is ready. Without a witness, a crash of b needs a manual failover.", none, func(h *history) {
			h.st.Nodes[1].Voter, h.st.Quorum = true, api.Quorum{Voters: 1, Alive: 1, Needed: 1}
		}},
		{"Group web serves users on b, and a is ready, but a crash of b or a would cause a loss of quorum.", none, func(h *history) {
			h.st.Nodes = append(h.st.Nodes, api.NodeStatus{Name: "w", Role: cluster.RoleWitness, State: api.NodeDown, Voter: true})
			h.st.Nodes[0].Voter, h.st.Nodes[1].Voter, h.st.Quorum = true, true, api.Quorum{Voters: 3, Alive: 2, Needed: 2}
		}},
		{"Group web serves users on b, but a has older files.", none, func(h *history) {
			h.g.Standbys[0].OlderFiles = catalog.New(catalog.NodeHasOlderFiles)
		}},
		{"Group web serves users on b, but a may have older files. Without a witness, a crash of b needs a manual failover.", none, func(h *history) {
			h.g.Standbys[0].OlderFiles = catalog.New(catalog.NodeHasOtherFiles)
			h.st.Nodes[1].Voter, h.st.Quorum = true, api.Quorum{Voters: 1, Alive: 1, Needed: 1}
		}},
		{"Group web serves users on b and a.", none, func(h *history) { h.g.Why.Everywhere = true }},
		{"Group web runs on b, but users may get errors.", affected, func(h *history) { h.open(newIncident(catalog.VIPConflict, web, 0)) }},
		{"Group web is offline.", unknown, func(h *history) { h.g.Availability = cluster.Offline }},
		{"Group web is not available and is starting on b.", affected, func(h *history) { h.g.Availability = cluster.Starting }},
		{"Group web is DOWN and has no owner.", affected, func(h *history) { h.g.Availability, h.g.Owner = cluster.Down, "" }},
		{"Group web is DOWN: it runs on b, but cannot be reached.", affected, func(h *history) {
			h.g.Availability, h.g.Verification.State = cluster.Down, cluster.Unreachable
		}},
		{"Load balancer front is DOWN, so its users are not served.", affected, func(h *history) {
			h.open(newIncident(catalog.BalancerDown, incident.Subject{Name: "front"}, 0))
		}},
		{"Group web may be down: there is no current report from b.", unknown, func(h *history) { h.g.Availability = cluster.Unknown }},
		{"Group web may be down: a cannot reach enough nodes.", unknown, func(h *history) {
			h.st.Stale, h.st.Node, h.st.Leader = true, "a", ""
			h.open(newIncident(catalog.GroupDown, web, 0)) // It may have ended long ago.
		}},
		{"Group web is DOWN on b. Resource tomcat is failed (killed by SIGKILL).", affected, func(h *history) {
			h.g.Availability, h.g.CausedBy = cluster.Down, "tomcat" // The leader has not recorded an incident yet.
			h.g.Resources[1].State, h.g.Resources[1].Detail = cluster.StateFailed, "killed by SIGKILL"
		}},
		{"Group web has been DOWN for 35s on b.", affected, func(h *history) {
			h.g.Availability, h.g.CausedBy = cluster.Down, "tomcat"
			outage := newIncident(catalog.GroupDown, web, 0)
			outage.Downtime.Periods = []incident.Period{{From: h.st.At.Add(-35 * time.Second)}}
			h.open(outage)
		}},
	} {
		h := servedOnB(t)
		c.change(h)
		if got, impact := h.explain().Summary, AssessImpact(h.st).Impact; got != c.want || impact != c.impact {
			t.Errorf("got %q (%s), want %q (%s)", got, impact, c.want, c.impact)
		}
	}
}

func TestAnswerIsAboutTheMostUrgentGroup(t *testing.T) {
	h := servedOnB(t)
	shop := *h.g
	shop.Name, shop.Availability = "shop", cluster.Offline
	h.st.Groups = append(h.st.Groups, shop)
	if got := AssessImpact(h.st); got.Impact != notify.ImpactNone {
		t.Errorf("a group that was taken offline affects the clients: %+v", got)
	}

	h.st.Groups[1].Availability = cluster.Down
	h.open(newIncident(catalog.BalancerDown, incident.Subject{Name: "front"}, 0))
	if got := AssessService(h.st, h.st.Groups...); !strings.HasPrefix(got.Text, "group shop is DOWN") {
		t.Errorf("a healthy group hides an outage: %+v", got)
	}
}

func TestOutageComesBeforeOtherCriticalIncidents(t *testing.T) {
	h := servedOnB(t)
	h.open(newIncident(catalog.FencingFailed, incident.Subject{Node: "a"}, 0))
	h.open(newIncident(catalog.GroupDown, web, time.Hour))
	if got := h.explain().Incidents[0].Code; got != catalog.GroupDown {
		t.Errorf("the first incident is %s", got)
	}
}

func TestEarlierOutageAppearsOnlyIfNothingHasGoneWrongSince(t *testing.T) {
	for name, c := range map[string]struct {
		open    incident.Incident
		isShown bool
	}{
		"a new outage":                           {newIncident(catalog.GroupDown, web, time.Hour), false},
		"a later failure":                        {newIncident(catalog.StandbyFailed, web, time.Hour), false},
		"a node was down before":                 {newIncident(catalog.NodeDown, incident.Subject{Node: "w"}, -time.Hour), true},
		"a warning that the failover has caused": {newIncident(catalog.OwnerOutdated, web, time.Second), true},
		"a later warning":                        {newIncident(catalog.FilesDiffer, web, time.Hour), false},
	} {
		h := servedOnB(t)
		h.g.LastOutage = &incident.Description{Code: catalog.GroupDown, Start: night.Add(-time.Second), End: night}
		h.open(c.open)
		if got := h.explain().SelectHistory(); (got.Outage != nil) != c.isShown || (got.Change != nil) != c.isShown {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}

func TestEarlierOutageIsNotShownWhileUsersGetErrors(t *testing.T) {
	for name, stage := range map[string]func(h *history){
		"the first check has failed":   func(h *history) { h.g.Resources[1].SuspectProbes = []string{"http"} },
		"the incident is not open yet": func(h *history) { h.g.Availability = cluster.Down },
		"a planned start":              func(h *history) { h.g.Availability = cluster.Starting },
		"one application has failed":   func(h *history) { h.open(newIncident(catalog.DeploymentFailed, web, 30*time.Second)) },
	} {
		h := servedOnB(t)
		h.g.LastOutage = &incident.Description{Code: catalog.GroupDown, Start: night.Add(-time.Second), End: night}
		stage(h)
		if got := h.explain().SelectHistory(); got.Outage != nil {
			t.Errorf("%s: got %+v", name, got)
		}
	}
}
