package explain

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/api"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
)

var night = time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)

// clusterAfterFailover is a cluster of two members and a witness whose group went from a to b at night.
func clusterAfterFailover() (api.Status, []cluster.Event) {
	failover := cluster.Event{Seq: 9, Time: night, Kind: string(cluster.CmdReleased), Group: "web", From: "a",
		To: "b",
		Reason: cluster.Reason{Rule: cluster.RuleFailover, Message: catalog.Quote("tomcat failed on a"),
			Evidence: []catalog.Message{catalog.Quote("tomcat on a: ended unexpectedly: exit status 3")}}}
	m := api.NewMove(failover, cluster.MoveDurations{Detected: 300 * time.Millisecond, Committed: time.Millisecond,
		Released: time.Millisecond, Handover: time.Millisecond}, true)
	tomcat := func(node string) api.ResourceStatus {
		return api.ResourceStatus{Group: "web", Name: "tomcat", Type: "systemd", Node: node, State: cluster.StateOnline,
			Health: "healthy"}
	}
	return api.Status{Node: "b", Leader: "w", At: night.Add(time.Minute), Config: 1,
		Quorum: api.Quorum{Voters: 3, Alive: 3, Needed: 2},
		Nodes:  []api.NodeStatus{{Name: "a", State: "up", Voter: true}, {Name: "b", State: "up", Voter: true}},
		Groups: []api.GroupStatus{{Name: "web", State: "online", Owner: "b", Since: night, Move: &m,
			Why: m.Reason, Standbys: []api.StandbyStatus{{Node: "a", Ready: true}},
			Resources: []api.ResourceStatus{tomcat("a"), tomcat("b")}}},
	}, []cluster.Event{failover}
}

func TestAnExplanationHasCauseConsequenceAndRemedy(t *testing.T) {
	event := func(seq uint64, kind cluster.CommandKind, node string, r cluster.Reason) cluster.Event {
		return cluster.Event{Seq: seq, Time: night.Add(time.Duration(seq) * time.Second), Kind: string(kind), Node: node,
			Group: map[bool]string{true: "web"}[kind != cluster.CmdNodeSeen], Reason: r}
	}
	for name, c := range map[string]struct {
		change                 func(st *api.Status, g *api.GroupStatus, events []cluster.Event) []cluster.Event
		now, why, seen, outage string
		do                     string
	}{
		"a failover that has ended": {nil, "online on b; a can take it over", "failover: tomcat failed on a",
			"tomcat on a: ended unexpectedly: exit status 3",
			"about 303ms, at 2026-03-01T03:00:00Z, when it went from a to b", ""},
		"a move that came to nothing": {func(_ *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			g.Move.From = g.Move.To
			return events
		}, "online on b", "", "", "about 303ms, at 2026-03-01T03:00:00Z, when it was to leave b and stayed", ""},
		"its last words": {func(_ *api.Status, _ *api.GroupStatus, events []cluster.Event) []cluster.Event {
			return append(events, event(10, cluster.CmdNote, "a", cluster.Reason{Rule: cluster.RuleDiagnostics,
				Message: catalog.Quote("no memory")}))
		}, "online on b; a can take it over", "failover: tomcat failed on a",
			"tomcat on a: ended unexpectedly: exit status 3|no memory", "about 303ms", ""},
		"what it did instead of an answer": {func(_ *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			g.Move.Reason.Evidence = []catalog.Message{catalog.Quote("tomcat on a: hung" + "; diagnosis: " + "2 threads wait")}
			found := cluster.Step{Group: "web", Resource: "tomcat", Kind: cluster.StepHangDiagnostics, Why: catalog.Quote("9 threads wait"),
				File: "/x.txt"}.Reason("a")
			later := event(11, cluster.CmdNote, "a", cluster.Reason{Rule: cluster.RuleDiagnostics, Message: catalog.Quote("another trouble"),
				Evidence: []catalog.Message{catalog.Quote("x")}})
			later.Time = night.Add(time.Hour)
			return append(events, event(10, cluster.CmdNote, "a", found), later)
		}, "online on b; a can take it over", "failover: tomcat failed on a",
			"tomcat on a failed its probes: 9 threads wait; the rest is on a in /x.txt|tomcat on a: hung", "about 303ms", ""},
		"a witness is lost later": {func(st *api.Status, _ *api.GroupStatus, events []cluster.Event) []cluster.Event {
			st.Nodes, st.Quorum.Alive = append(st.Nodes, api.NodeStatus{Name: "w", State: "down", Voter: true}), 2
			return append(events, event(10, cluster.CmdNodeSeen, "w", cluster.Reason{Rule: "observed",
				Message: catalog.Quote("w is lost")}))
		}, "online on b; a can take it over", "observed: w is lost", "", "none because of this; the newest one: about",
			"until then no further voter may fail"},
		"had was stopped on the owner": {func(_ *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			g.Move.Reason = cluster.Reason{Rule: cluster.RuleNodeLeaving, Message: catalog.Quote("the agent on a is stopping")}
			return append(events, event(10, cluster.CmdNodeSeen, "a", cluster.Reason{Rule: "observed", Message: catalog.Quote("stopped")}))
		}, "online on b", "observed: stopped", "", "about 303ms", ""},
		"a witness is restarted as planned": {func(st *api.Status, _ *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			st.Nodes = append(st.Nodes, api.NodeStatus{Name: "w", State: "down"})
			st.Maintenance = cluster.Maintenances{{Scope: cluster.Scope{Node: "w"}}}
			return events
		}, "online on b", "", "", "", "w is down in a maintenance"},
		"a witness was lost, and is back": {func(_ *api.Status, _ *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			return append(events, event(10, cluster.CmdNodeSeen, "w", cluster.Reason{Rule: "observed",
				Message: catalog.Quote("w is lost")}),
				event(11, cluster.CmdNodeSeen, "w", cluster.Reason{Rule: "observed", Cause: cluster.CauseReady}))
		}, "online on b", "failover: tomcat failed on a", "tomcat on a: ended", "about 303ms", ""},
		"the former owner is lost again and again": {func(st *api.Status, _ *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			st.Nodes[0].Flags = []string{api.FlagQuarantine}
			return append(events, event(10, cluster.CmdNodeSeen, "a", cluster.Reason{Rule: "observed", Message: catalog.Quote("3 times")}))
		}, "online on b", "observed: 3 times", "", "about 303ms", "lost again and again"},
		"the former owner is still unhealthy": {func(_ *api.Status, _ *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			return append(events, event(10, cluster.CmdNote, "a", cluster.Reason{Rule: cluster.RuleStandby,
				Message: catalog.Quote("a cannot take group web")}))
		}, "online on b", "failover: tomcat failed on a", "", "about 303ms", ""},
		"the last words of a standby": {func(_ *api.Status, _ *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			return append(events, event(90, cluster.CmdNote, "a", cluster.Reason{Rule: cluster.RuleStandby,
				Message: catalog.Quote("tomcat has failed: exit status 1")}), event(91, cluster.CmdNote, "a", cluster.Reason{
				Rule: cluster.RuleDiagnostics, Message: catalog.Quote("no memory")}))
		}, "online on b", "standby: tomcat has failed", "no memory", "none because of this", ""},
		"a standby whose last words the story has": {func(_ *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			g.Standbys = []api.StandbyStatus{{Node: "a", Why: catalog.Quote("tomcat is failed: exit status 1, which says: no memory")}}
			return append(events, event(90, cluster.CmdNote, "a", cluster.Reason{Rule: cluster.RuleStandby,
				Message: catalog.Quote("tomcat has failed on a: exit status 1, which says: no memory")}), event(91, cluster.CmdNote, "a",
				cluster.Reason{Rule: cluster.RuleDiagnostics, Message: catalog.Quote("the last words of tomcat on a: no memory")}))
		}, "online on b", "standby: tomcat has failed on a", "", "none because of this",
			"a cannot take it over: tomcat is failed; see above"},
		"no quorum": {func(st *api.Status, _ *api.GroupStatus, events []cluster.Event) []cluster.Event {
			st.Stale, st.Leader, st.Quorum.Description, st.Quorum.LeaderlessSince = true, "", "no quorum: a must come back", night
			st.Warnings = []string{"look at the switch"}
			return events
		}, "not served, as far as b knows", "no quorum: a must come back", "", "since 2026-03-01T03:00:00Z",
			"look at the switch"},
		"both are unhealthy after a new configuration": {func(st *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			for i := range g.Resources {
				g.Resources[i].Health, g.Resources[i].Detail = cluster.HealthUnhealthy, "status 500"
			}
			st.Config, g.Standbys[0] = 2, api.StandbyStatus{Node: "a", Why: catalog.Quote("tomcat is unhealthy")}
			return append(events, event(10, cluster.CmdConfig, "", cluster.Reason{Message: catalog.Quote("configuration 2 applied"),
				Evidence: []catalog.Message{catalog.Quote("group mail: a path"), catalog.Quote("group web: a port")}}))
		}, "online on b, but tomcat is not well; no other node can take it over", "observed: tomcat on b: status 500", "",
			"may get errors",
			"tomcat is not well on a either: look at what both need, as a database, or got, as a new version: status 500|" +
				"if it began at 2026-03-01T03:00:10Z with configuration 2 applied (group web: a port, ...): " +
				"`hactl config rollback`"},
		"both are unhealthy, and were well since the last apply": {func(st *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			for i := range g.Resources {
				g.Resources[i].Health, g.Resources[i].Detail = cluster.HealthUnhealthy, "status 500"
			}
			st.Config, g.Standbys[0] = 2, api.StandbyStatus{Node: "a", Why: catalog.Quote("tomcat is unhealthy")}
			return append([]cluster.Event{event(0, cluster.CmdConfig, "", cluster.Reason{
				Evidence: []catalog.Message{catalog.Quote("group web: a port")}})}, events...)
		}, "online on b, but tomcat is not well; no other node can take it over", "observed: tomcat on b: status 500", "",
			"may get errors",
			"tomcat is not well on a either: look at what both need, as a database, or got, as a new version: status 500"},
		"a probe asks a port that is closed on both": {func(_ *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			for i := range g.Resources {
				g.Resources[i].Health = cluster.HealthUnhealthy
				g.Resources[i].Detail = "the probe ajp" + health.NeverPassed + ": check its port"
			}
			return events
		}, "online on b, but tomcat is not well", "observed", "", "may get errors",
			"tomcat on b: the probe ajp has never passed since it was configured: check its port"},
		"that came with a new configuration, and the story has the reason": {func(st *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			detail := "the probe ajp" + health.NeverPassed
			for i := range g.Resources {
				g.Resources[i].Health, g.Resources[i].Detail = cluster.HealthUnhealthy, detail
			}
			st.Config, g.Standbys[0] = 2, api.StandbyStatus{Node: "a", Why: catalog.Quote("tomcat is unhealthy: " + detail)}
			return append(events, event(10, cluster.CmdConfig, "", cluster.Reason{Message: catalog.Quote("configuration 2 applied"),
				Evidence: []catalog.Message{catalog.Quote("group web: a port")}}))
		}, "online on b, but tomcat is not well", "observed", "", "may get errors", "hactl config rollback"},
		"both have been unhealthy for long": {func(_ *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			g.Resources[1].Health = cluster.HealthUnhealthy
			return append(events, event(10, cluster.CmdNote, "b", cluster.Reason{Cause: cluster.CauseDown}),
				event(90, cluster.CmdNote, "a", cluster.Reason{Rule: cluster.RuleStandby}))
		}, "online on b", "standby", "", "may get errors, since before 2026-03-01T03:00:10Z", "tomcat on b"},
		"it is in maintenance": {func(st *api.Status, g *api.GroupStatus, events []cluster.Event) []cluster.Event {
			g.Resources[1].State, g.Resources[1].Detail = cluster.StateFailed, "killed by SIGKILL"
			st.Maintenance = cluster.Maintenances{{Scope: cluster.Scope{Node: "b"}}}
			return events
		}, "online on b", "", "", "", "leaves it alone: `hactl maintenance off --node b` ends that"},
		"offline on purpose": {func(_ *api.Status, g *api.GroupStatus, events []cluster.Event) []cluster.Event {
			g.Offline, g.State, g.Owner = true, "offline", ""
			g.Move.Reason, g.Move.Seq, g.Move.To = cluster.Reason{Rule: cluster.RuleOffline}, 11, ""
			return append(events, event(10, cluster.CmdGroupAdmin, "",
				cluster.Reason{Evidence: []catalog.Message{catalog.Quote("requested by ann")}}))
		}, "offline, as an administrator wants it", "offline: ", "requested by ann", "on purpose", "hactl group online web"},
		"it has just failed, and no event tells it yet": {func(_ *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			g.Resources[1].State, g.Resources[1].Detail = cluster.StateFailed, "killed by SIGKILL"
			g.Resources[1].Since = night.Add(time.Minute)
			return events
		}, "online on b", "observed: tomcat on b: killed by SIGKILL", "", "", "killed by SIGKILL"},
		"it starts again where it is": {func(_ *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			g.State = "pending"
			g.Resources[1] = api.ResourceStatus{Name: "tomcat", Node: "b", State: cluster.StateOnlinePending,
				Health: cluster.HealthStarting, Since: night.Add(time.Minute)}
			return events
		}, "pending on b", "observed: tomcat on b was started again", "", "since 2026-03-01T03:01:00Z", "tomcat on b"},
		"it starts where it has come to": {func(_ *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			g.State, g.Move.Done = "pending", false
			g.Resources[1] = api.ResourceStatus{Name: "tomcat", Node: "b", State: cluster.StateOnlinePending,
				Health: cluster.HealthStarting, Since: night.Add(time.Millisecond)}
			return events
		}, "pending on b", "failover", "", "since 2026-03-01T03:00:00Z", "tomcat on b"},
		"one of two that both serve has failed for a while": {func(_ *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			g.Why.Everywhere = true
			return append(events,
				event(10, cluster.CmdNote, "a", cluster.Reason{Rule: cluster.RuleStandby, Message: catalog.Quote("it died")}),
				event(11, cluster.CmdNote, "a", cluster.Reason{Rule: cluster.RuleStandby, Cause: cluster.CauseReady}))
		}, "online on b", "standby: it died", "", "none is in the history", ""},
		"stopped by hand on both": {func(st *api.Status, g *api.GroupStatus, events []cluster.Event) []cluster.Event {
			st.Config, g.State = 2, "pending"
			events = append(events, event(10, cluster.CmdConfig, "", cluster.Reason{Message: catalog.Quote("configuration 2 applied")}))
			for i := range g.Resources {
				g.Resources[i].State, g.Resources[i].Detail = cluster.StateOffline, "stopped manually; "+"start it"
			}
			return append(events, event(11, cluster.CmdNote, "b", cluster.Reason{Rule: cluster.RuleEscalation,
				Cause: cluster.CauseDown, Message: catalog.Quote("tomcat on b has not served for 8s: it was stopped by hand")}))
		}, "pending on b", "down: tomcat on b has not served", "", "and it goes on",
			"tomcat on b: stopped by hand; start it"},
		"its service was taken offline": {func(_ *api.Status, g *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			g.State, g.Notes = "offline", []string{"to start it: `hactl resource online tomcat`"}
			g.Resources[1].State = cluster.StateOffline
			return append(events, event(10, cluster.CmdGroupAdmin, "", cluster.Reason{Rule: cluster.RuleOffline,
				Message: catalog.Quote("tomcat is wanted offline")}))
		}, "offline on b", "offline: tomcat is wanted offline", "", "and it goes on", "read the note"},
		"a firewall keeps clients out": {func(st *api.Status, _ *api.GroupStatus,
			events []cluster.Event) []cluster.Event {
			st.Warnings = []string{"clients may be kept out: look at the firewall of b"}
			return append(events, event(10, cluster.CmdNote, "b", cluster.Reason{Rule: cluster.RuleVIPUnreachable,
				Cause: cluster.CauseDown, Message: catalog.Quote("clients may be kept out")}))
		}, "online on b", "kept-out: clients may be kept out", "", "since up to a minute before 2", "look at the firewall"},
		"what cannot be killed": {func(_ *api.Status, g *api.GroupStatus, events []cluster.Event) []cluster.Event {
			g.State, g.Notes = "pending", []string{"blocked on b: a human is needed: process 7 is in state D"}
			return events
		}, "pending on b", "failover", "", "", "end what is left of it on b by hand"},
		"it has failed twice": {func(_ *api.Status, g *api.GroupStatus, events []cluster.Event) []cluster.Event {
			g.State, g.BackingOff, g.Since = "failed", true, night.Add(time.Minute)
			g.Resources[1].State = cluster.StateFailed
			return append(events, event(10, cluster.CmdGroupFailed, "", cluster.Reason{Rule: cluster.RuleStay,
				Message: catalog.Quote("no more")}))
		}, "failed on b", "stay: no more", "", "since 2026-03-01T03:00:00Z, and it goes on", "tomcat on b"},
	} {
		t.Run(name, func(t *testing.T) {
			st, events := clusterAfterFailover()
			if c.change != nil {
				events = c.change(&st, &st.Groups[0], events)
			}
			x := Group(st, events, st.Groups[0])
			for _, f := range []struct{ what, got, want string }{{"now", x.Now, c.now}, {"why", x.Why, c.why},
				{"seen", strings.Join(x.Seen, "|"), c.seen}, {"outage", x.Outage, c.outage}, {"do", strings.Join(x.Do, "|"),
					c.do}} {
				if !strings.Contains(f.got, f.want) || f.want == "" && f.what == "do" && f.got != "" {
					t.Errorf("%s: got %q, want %q", f.what, f.got, f.want)
				}
			}
			if do := strings.Join(x.Do, "|"); strings.Contains(do, "rollback") != strings.Contains(name,
				"new configuration") {
				t.Errorf("do: %s", do)
			}
			if slices.Contains(x.Do, "tomcat on b; see above") {
				t.Errorf("a line names nothing to do: %q", x.Do)
			}
			if slices.ContainsFunc(x.Seen, func(s string) bool {
				_, what, _ := strings.Cut(s, ": ")
				return strings.Contains(s, "epoch") || what != "" && strings.Contains(x.Why, what)
			}) {
				t.Errorf("seen: %q", x.Seen)
			}
		})
	}
}

// What was before a change of owner belongs to its outage, as far as clients were not served then either.
func TestAnOutageIsLongerThanTheMoveThatEndsIt(t *testing.T) {
	before := func(minutes int, kind cluster.CommandKind, from, to string, c cluster.Cause) cluster.Event {
		return cluster.Event{Seq: uint64(9 - minutes), Time: night.Add(-time.Duration(minutes) * time.Minute),
			Kind: string(kind), Group: "web", From: from, To: to, Reason: cluster.Reason{Cause: c, Message: catalog.Quote(string(kind))}}
	}
	came, down := before(8, cluster.CmdAssign, "", "a", ""), before(5, cluster.CmdNote, "", "", cluster.CauseDown)
	removed := before(2, cluster.CmdRemoveNode, "", "", "")
	removed.Group, removed.Node = "", "a"
	offline := before(3, cluster.CmdReleased, "a", "", "")
	offline.Reason.Rule = cluster.RuleOffline
	for name, c := range map[string]struct {
		from   string
		events []cluster.Event
		want   string
	}{
		"it was down on its owner": {"a", []cluster.Event{came, down},
			"at least 5m0s, until it went to b at 2026-03-01T03:00:00Z; before that: note"},
		"but that had ended": {"a", []cluster.Event{came, down,
			before(4, cluster.CmdNote, "", "", cluster.CauseOutage)}, "about 303ms"},
		"it was down on an earlier owner": {"a", []cluster.Event{down, before(4, cluster.CmdTakeover, "b", "a", "")},
			"about 303ms"},
		"it was on no node": {"", []cluster.Event{came, before(3, cluster.CmdReleased, "a", "", "")},
			"at least 3m0s, until it went to b at 2026-03-01T03:00:00Z; before that: released"},
		"its owner was removed by force":     {"", []cluster.Event{came, removed}, "at least 2m0s"},
		"its owner was lost, and so removed": {"", []cluster.Event{came, down, removed}, "at least 5m0s"},
		"it was offline":                     {"", []cluster.Event{came, offline}, "at least 3m0s on purpose"},
		"it is new":                          {"", nil, "none is in the history"},
		"its owner was lost during its stop": {"a", []cluster.Event{came, before(1, cluster.CmdRelease, "a", "b", "")},
			"at least 1m0s"},
	} {
		st, events := clusterAfterFailover()
		st.Groups[0].Move.From = c.from
		if strings.Contains(name, "was lost") {
			events[0].Kind = string(cluster.CmdTakeover)
		}
		if got := Group(st, append(c.events, events...), st.Groups[0]).Outage; !strings.HasPrefix(got, c.want) {
			t.Errorf("%s: %s", name, got)
		}
	}
}

// An outage begins when the service goes down, not with the change of owner before it.
func TestAnOutageBeginsWhenTheServiceGoesDown(t *testing.T) {
	at := func(minute int) time.Time { return time.Date(2026, 1, 1, 3, minute, 0, 0, time.UTC) }
	moved := cluster.Event{Kind: string(cluster.CmdTakeover), Group: "web", From: "n2", To: "n1", Time: at(10),
		Reason: cluster.Reason{Rule: cluster.RuleNodeLost}}
	told := cluster.Event{Kind: string(cluster.CmdNote), Group: "web", Time: at(21),
		Reason: cluster.Reason{Rule: cluster.RuleEscalation, Cause: cluster.CauseDown}}
	hung := told
	hung.Time = at(15)
	planned := moved
	planned.Kind, planned.Reason.Rule = string(cluster.CmdReleased), cluster.RuleMove
	before := moved
	before.From, before.To, before.Time = "n1", "n2", at(5)
	for name, c := range map[string]struct {
		address time.Time // since when it is offline on the owner
		events  []cluster.Event
		want    time.Time
	}{
		"it was served since the failover":  {at(20), []cluster.Event{moved}, at(20)},
		"and the history tells the outage":  {at(20), []cluster.Event{moved, told}, at(20)},
		"it hung before it was restarted":   {at(20), []cluster.Event{moved, hung}, at(15)},
		"it had lost the group before":      {at(5), []cluster.Event{before, moved}, at(10)},
		"it was never served on this owner": {at(5), []cluster.Event{moved}, at(10)},
		"nor since a planned move":          {at(5), []cluster.Event{planned, told}, at(10)},
	} {
		x := explainer{g: api.GroupStatus{Name: "web", Owner: "n1", Since: at(10), Resources: []api.ResourceStatus{
			{Name: "ip", Node: "n1", State: cluster.StateOffline, Since: c.address}}}, events: c.events}
		if got := x.failing(); !got.Equal(c.want) {
			t.Errorf("%s: since %s, want %s", name, got.Format("15:04"), c.want.Format("15:04"))
		}
	}
}

// Two power cuts in a row, hours apart, and nobody may take the group after the second one: nothing is known of the
// resources of a lost owner.
func TestTheOutageOfALostOwnerBeginsWithItsLoss(t *testing.T) {
	at := func(hour int) time.Time { return time.Date(2026, 1, 1, hour, 0, 0, 0, time.UTC) }
	moved := func(hour int, from, to string) cluster.Event {
		return cluster.Event{Kind: string(cluster.CmdTakeover), Group: "web", From: from, To: to, Time: at(hour),
			Reason: cluster.Reason{Rule: cluster.RuleNodeLost}}
	}
	lost := cluster.Event{Kind: string(cluster.CmdNodeSeen), Node: "n1", Time: at(9)}
	x := explainer{g: api.GroupStatus{Name: "web", Owner: "n1", Since: at(7)},
		events: []cluster.Event{moved(3, "n1", "n2"), moved(7, "n2", "n1"), lost}}
	if got := x.failing(); !got.Equal(at(9)) {
		t.Errorf("since %s", got.Format("15:04"))
	}
}

// In a maintenance nobody takes the groups of a node that is lost; whoever is woken by that ends it first.
func TestTheEndOfAMaintenanceIsTheRemedyForALostOwner(t *testing.T) {
	x := explainer{g: api.GroupStatus{Name: "web", Owner: "n1", State: "unknown"},
		st: api.Status{Nodes: []api.NodeStatus{{Name: "n1", State: "down"}}}}
	x.st.Maintenance = cluster.Maintenances{{}}
	if got := strings.Join(x.remedies(), "\n"); !strings.Contains(got, "`hactl maintenance off --all`") {
		t.Errorf("unexpected result %q", got)
	}
}

func TestAdviceForStartingGroup(t *testing.T) {
	x := explainer{g: api.GroupStatus{Name: "web", Owner: "n1", State: "pending"},
		st: api.Status{Nodes: []api.NodeStatus{{Name: "n1", State: "up"}}}}
	if got := x.remedies(); len(got) != 1 || !strings.HasPrefix(got[0], "wait: the cluster is at work") {
		t.Errorf("unexpected result %q", got)
	}
	x.g.Notes = []string{"app was stopped by hand on n1: hactl resource online app takes it back"}
	if got := x.remedies(); len(got) != 1 || !strings.Contains(got[0], "the note") {
		t.Errorf("an order keeps it offline: %q", got)
	}
	x.g.Why.Rule, x.st.Nodes = cluster.RuleNodeLost, append(x.st.Nodes, api.NodeStatus{Name: "n2", State: "down"})
	if got := x.remedies(); len(got) != 2 || !strings.Contains(got[0], "kill_timeout") {
		t.Errorf("after the loss of a node: %q", got)
	}
	x.g.Why.Rule, x.st.Nodes = "", x.st.Nodes[:1]
	x.g.Notes, x.st.Maintenance = []string{"not done, because of a maintenance"}, cluster.Maintenances{{}}
	if got := x.remedies(); len(got) != 1 || !strings.Contains(got[0], "hactl maintenance off --all") {
		t.Errorf("in a maintenance: %q", got)
	}
}

// What an earlier trouble was like says nothing of one that has just begun.
func TestOldDiagnosticsAreNotShownForNewIncident(t *testing.T) {
	st, events := clusterAfterFailover()
	found := cluster.Event{Seq: 8, Time: night.Add(-time.Minute), Kind: string(cluster.CmdNote), Group: "web",
		Node: "b", Reason: cluster.Step{Group: "web", Resource: "tomcat", Kind: cluster.StepHangDiagnostics,
			Why:  catalog.Quote("9 threads wait"),
			File: "/x.txt"}.Reason("b")}
	g := &st.Groups[0]
	g.Resources[1].State, g.Resources[1].Since = cluster.StateFailed, night.Add(time.Minute)
	if x := Group(st, append([]cluster.Event{found}, events...), *g); len(x.Seen) > 0 {
		t.Errorf("%s: seen %q", x.Why, x.Seen)
	}
}

func TestDiagnosticsAreNotRepeated(t *testing.T) {
	const text = "tomcat: hung" + "; diagnosis: " + "9 threads wait"
	if got := unrepeated([]string{text}, []string{"it failed: 9 threads wait; x"}); got[0] != "tomcat: hung" {
		t.Errorf("repeated diagnostics were kept: %q", got)
	}
	if got := unrepeated([]string{text}, []string{"another"}); got[0] != text {
		t.Errorf("unique diagnostics were dropped: %q", got)
	}
}

func TestAnOutageWithoutALengthNamesItsStart(t *testing.T) {
	st, events := clusterAfterFailover()
	for i, cause := range []cluster.Cause{cluster.CauseDown, cluster.CauseServed} {
		events = append(events, cluster.Event{Seq: uint64(10 + i), Time: night.Add(time.Duration(1+i) * time.Hour),
			Kind: string(cluster.CmdNote), Group: "web", Node: "b", Reason: cluster.Reason{Cause: cause}})
	}
	g := st.Groups[0]
	g.Outage = &events[2]
	const want = "it began before 2026-03-01T04:00:00Z, and ended before 2026-03-01T05:00:00Z"
	if got := Group(st, events, g).Outage; got != want {
		t.Errorf("got %q", got)
	}
}

func TestProbeWarningProducesAdvice(t *testing.T) {
	st, events := clusterAfterFailover()
	r := &st.Groups[0].Resources[1]
	r.Health, r.Detail = string(health.Degraded), "script warns: disk 95%"
	if do := Group(st, events, st.Groups[0]).Do; len(do) != 1 || !strings.Contains(do[0], r.Detail) {
		t.Errorf("unexpected result %q", do)
	}
}

// A service is "online since" its probes were last changed, too. That is not when they began to fail.
func TestWrongAnswersAreNotDatedByTheStateOfTheService(t *testing.T) {
	st, events := clusterAfterFailover()
	r := &st.Groups[0].Resources[1]
	r.Health, r.Since = cluster.HealthUnhealthy, night.Add(30*time.Second)
	if e := (explainer{st: st, g: st.Groups[0], events: events}).untold(&events[0]); e == nil || !e.Time.IsZero() {
		t.Errorf("got %+v", e)
	}
}
