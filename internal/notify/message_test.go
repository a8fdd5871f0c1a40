package notify

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/text"
)

var start = time.Date(2026, 12, 21, 3, 12, 10, 0, time.UTC)

// history numbers events and gives each a time, one second after the other unless it has one.
func history(events ...cluster.Event) cluster.State {
	st := cluster.State{Events: events, Seq: uint64(len(events)), Nodes: map[string]cluster.NodeState{
		"a": {Role: cluster.RoleMember}, "b": {Role: cluster.RoleMember}, "w": {Role: cluster.RoleWitness}}}
	st.Cluster = "idm"
	for i := range events {
		events[i].Seq = uint64(i + 1)
		if events[i].Time.IsZero() {
			events[i].Time = start.Add(time.Duration(i) * time.Second)
		}
	}
	return st
}

func because(rule cluster.Rule, text string, cause ...cluster.Cause) cluster.Reason {
	r := cluster.Reason{Rule: rule, Message: catalog.Quote(text)}
	if len(cause) > 0 {
		r.Cause = cause[0]
	}
	return r
}

func takeover(from, to string) cluster.Event {
	return cluster.Event{Kind: string(cluster.CmdTakeover), Group: "web", Node: to, From: from, To: to, Epoch: 2,
		Reason: because(cluster.RuleNodeLost, "the lease of "+from+" has expired; it goes to "+to)}
}

func note(group, node string, r cluster.Reason) cluster.Event {
	return cluster.Event{Kind: string(cluster.CmdNote), Group: group, Node: node, Reason: r}
}

func failed() cluster.Event {
	return cluster.Event{Kind: string(cluster.CmdGroupFailed), Group: "web", From: "a", To: "a",
		Reason: because(cluster.RuleStay, "group web has failed on a and stays there")}
}

func recovered() cluster.Event {
	return cluster.Event{Kind: string(cluster.CmdGroupRecovered), Group: "web", From: "b", To: "b",
		Reason: because(cluster.RuleObserved, "every resource of group web is online on b again")}
}

func lost(node string, cause ...cluster.Cause) cluster.Event {
	return cluster.Event{Kind: string(cluster.CmdNodeSeen), Node: node,
		Reason: because(cluster.RuleObserved, "seen", cause...)}
}

var (
	served = ClusterStatus{Margin: "no further voter may fail", Groups: []GroupStatus{
		{Name: "web", Owner: "b", State: "online", Served: true, Settled: true, HasReadyStandby: true}}}
	alone1    = ClusterStatus{Groups: []GroupStatus{{Name: "web", Owner: "b", State: "online", Served: true, Settled: true}}}
	unhealthy = ClusterStatus{Groups: []GroupStatus{
		{Name: "web", Owner: "b", State: "online", Served: true, Settled: true, UnhealthyService: "tomcat"}}}
	begins = ClusterStatus{Groups: []GroupStatus{{Name: "web", Owner: "b", State: "pending"}}}
	down   = ClusterStatus{Groups: []GroupStatus{{Name: "web", Owner: "a", State: "failed", Settled: true}}}
)

// Who is woken at 3 a.m. reads what happened, whether clients are served, and what to do.
func TestComposeMessage(t *testing.T) {
	for _, c := range []struct {
		name     string
		event    cluster.Event
		now      ClusterStatus
		kind     Kind
		severity Severity
		title    string
		clients  string
		advice   string
	}{
		{"a node died", takeover("a", "b"), served, Failover, Warning, "idm: group web has failed over from a to b",
			"served by b", "look at a: its power"},
		{"the last node has it", takeover("a", "b"), alone1, Failover, Warning, "from a to b", "served by b",
			"the next failure would be an outage"},
		{"nobody has it", takeover("a", ""), down, Failover, Critical, "is on no node", "NOT served: the group is failed",
			"look at a"},
		{"a group has failed", failed(), down, Failed, Critical, "group web has failed on a", "NOT served",
			"hactl group online web"},
		{"and the next try has worked", failed(), served, Failed, Warning, "group web has failed on a", "served by b",
			"it was tried again"},
		{"it works again", recovered(), served, Failed, Info, "group web works again on b", "served by b", "nothing"},
		{"the only httpd", note("", "", cluster.Reason{Rule: cluster.RuleBalancer, Cause: cluster.CauseDown,
			Evidence: []catalog.Message{catalog.Quote("balancer front")}}), served, Outage, Critical, "no web server of balancer front serves",
			"NOT served", "start httpd"},
		{"a witness", lost("w"), served, Node, Warning, "witness w is lost", "served, of every group",
			"no further voter may fail"},
		{"a witness, while the group is offline", lost("w"), ClusterStatus{Groups: []GroupStatus{{Name: "web", OfflineRequested: true}}}, Node,
			Warning, "witness w is lost", "except where an administrator", "start it"},
		{"a node that took everything with it", lost("a"), down, Node, Critical, "node a is lost",
			"those of web are NOT served", "start it"},
		{"a witness, during an ordered start", lost("w"), begins, Node, Warning, "witness w is lost", "NOT served",
			"start it"},
		{"it is back", lost("a", cluster.CauseReady), served, Node, Info, "node a is back", "served", "nothing"},
		{"it is back, and serves nothing yet", lost("a", cluster.CauseReady), down, Node, Info, "node a is back",
			"NOT served", "nothing"},
		{"a firewall", note("web", "b", because(cluster.RuleVIPUnreachable, "x", cluster.CauseDown)), served, Outage, Critical,
			"clients may not reach group web on b", "served by b, if they reach it", "the firewall of b"},
		{"a standby", note("web", "a", because(cluster.RuleStandby, "x has failed")), served, Standby, Warning,
			"a cannot take group web", "served by b", "look at the service on a"},
		{"an outage goes on", note("web", "a", because(cluster.RuleEscalation, "x", cluster.CauseDown)), down, Outage,
			Critical, "does not serve on a", "NOT served", "hactl why web"},
		{"a service hangs, and is not given up yet", note("web", "b", because(cluster.RuleEscalation, "x",
			cluster.CauseDown)), served, Outage, Critical, "does not serve on b", "probably NOT served", "hactl why web"},
		{"an outage has ended", note("web", "b", because(cluster.RuleEscalation, "x", cluster.CauseOutage)), served,
			Outage, Info, "serves again on b", "served by b", "hactl why web"},
		{"a probe that never passed", note("web", "b", because(cluster.RuleEscalation, "x", cluster.CauseProbe)), unhealthy,
			Outage, Warning, "a probe of group web has never passed on b", "served by b, where tomcat", "config rollback"},
		{"a full disk", cluster.Event{Kind: string(cluster.CmdNodeSeen), Node: "a",
			Reason: because(cluster.RuleObserved, "node a is lost; before that it warned: "+cluster.DiskFull)}, served,
			Node, Warning, "node a is lost", "served", "free some space"},
		{"an agent that stops", lost("a", cluster.CauseStopped), served, Other, Info, "the agent of node a was stopped",
			"served", "nothing"},
		{"a majority", note("", "", because(cluster.RuleNoQuorum, "x")), served, Majority, Info,
			"there is a majority", "served", "events"},
		{"the end of a power cut", note("web", "b", because(cluster.RuleNoQuorum, "x", cluster.CauseOutage)), served,
			Outage, Info, "group web is served again on b", "served by b", "nothing"},
		{"a standby is back, and takes the group", note("web", "b", because(cluster.RuleStandby, "x",
			cluster.CauseReady)), down, Standby, Info, "b can take group web again", "NOT served", "nothing"},
		{"a standby fails together with the owner", note("web", "b", because(cluster.RuleStandby, "x")), down, Standby,
			Warning, "b cannot take group web", "NOT served", ""},
		{"a standby is back after a move", note("web", "a", because(cluster.RuleObserved, "x", cluster.CauseReady)),
			served, Standby, Info, "a can take group web again", "served by b", "nothing"},
		{"a fencing has lost its leader", note("", "a", because(cluster.RuleFenceFailed, "x", cluster.CauseInterrupted)),
			served, Fencing, Warning, "has no result", "served", "--action on"},
		{"a stop that hangs", note("web", "a", because(cluster.RuleEscalation, "x", cluster.CauseBlocked)), down, Failed,
			Critical, "group web is blocked on a", "NOT served", "switch that machine off"},
		{"another machine", note("web", "b", because(cluster.RuleConflict, "x")), served, Conflict, Critical,
			"another machine uses", "served by b", "hardware address"},
		{"a fencing", note("", "a", because(cluster.RuleFenceFailed, "x")), served, Fencing, Warning,
			"the fencing of node a has failed", "served", "--check a"},
		{"a fenced node stays off", note("", "a", because(cluster.RuleFenceFailed, "a is off", cluster.CauseStaysOff)),
			served, Fencing, Warning, "a is off", "served", "--action on"},
		{"a node is to be switched on", note("", "a", because(cluster.RuleFence, "x", cluster.CauseSwitchingOn)), served,
			Fencing, Warning, "node a is being switched on", "served", ""},
		{"a node is switched on", note("", "a", because(cluster.RuleFence, "x", cluster.CauseSwitchedOn)), served,
			Fencing, Warning, "node a was switched on", "served", ""},
		{"a planned move", cluster.Event{Kind: string(cluster.CmdReleased), Group: "web", From: "a", To: "b",
			Reason: because(cluster.RuleMove, "x")}, served, Move, Info, "group web has moved from a to b",
			"served", "nothing"},
		{"a planned move that was given up", cluster.Event{Kind: string(cluster.CmdResolvePlan), Group: "web",
			Reason: because(cluster.RulePlan, "x")}, served, Move, Warning, "did not take place", "served by b", "--at"},
		{"a move to a node that does not serve", cluster.Event{Kind: string(cluster.CmdReleased), Group: "web", To: "b",
			Reason: because(cluster.RuleDrain, "x")}, down, Move, Critical, "group web is on b", "NOT served", "hactl status"},
		{"a move to a node where it still starts", cluster.Event{Kind: string(cluster.CmdReleased), Group: "web", To: "b",
			Reason: because(cluster.RuleDrain, "x")}, begins, Move, Info, "group web is on b", "is pending on b", "nothing"},
		{"an order", cluster.Event{Kind: string(cluster.CmdAdmin), Node: "a",
			Reason: because(cluster.RuleNode, "paused")}, served, Other, Info, "paused", "served", "nothing"},
	} {
		t.Run(c.name, func(t *testing.T) {
			m := composeMessage(history(c.event), 0, c.now)
			if m.Kind != c.kind || m.Severity != c.severity || m.Event != 1 || m.Epoch != c.event.Epoch {
				t.Errorf("unexpected result %+v", m)
			}
			for got, want := range map[string]string{m.Title: c.title, m.Clients: c.clients, m.Advice: c.advice} {
				if !strings.Contains(got, want) {
					t.Errorf("%q lacks %q", got, want)
				}
			}
			for _, part := range []string{m.Title, text.OneLine(m.What), m.Clients, m.Advice,
				"event 1 of 2026-12-21T03:12:10Z"} {
				if !strings.Contains(m.Text, part) {
					t.Errorf("the text lacks %q:\n%s", part, m.Text)
				}
			}
		})
	}
}

func TestOnlyAClientCanTellThatItIsLetInAgain(t *testing.T) {
	end := note("web", "b", because(cluster.RuleObserved, "x", cluster.CauseServed))
	for rule, want := range map[cluster.Rule]string{cluster.RuleVIPUnreachable: "connect to the virtual IP from a client",
		cluster.RuleEscalation: "find out what had happened"} {
		st := history(note("web", "b", because(rule, "x", cluster.CauseDown)), end)
		if m := composeMessage(st, 1, served); !m.Over || !strings.Contains(m.Advice, want) {
			t.Errorf("after %s: %+v", rule, m)
		}
	}
}

func TestAMessageWaitsForTheNextTryOfAGroupThatHasFailed(t *testing.T) {
	tried := ClusterStatus{Groups: []GroupStatus{{Name: "web", Owner: "a", State: "failed"}}}
	if tried.isSettled("web", history(failed()).OpenIncidents()) {
		t.Error("the message does not wait for the retry")
	}
	if !tried.isSettled("", history(failed()).OpenIncidents()) {
		t.Error("a group that stays failed delays the messages about nodes")
	}
	lasts := note("web", "a", because(cluster.RuleEscalation, "x", cluster.CauseDown))
	if !tried.isSettled("web", history(failed(), lasts).OpenIncidents()) {
		t.Error("the message waits although the outage has lasted")
	}
}

// kinds are the kinds of news that a receiver of everything is told, with the numbers of their events.
func kinds(st cluster.State, r Receiver) string {
	var out []string
	for _, i := range r.pending(st, 0).waiting {
		out = append(out, fmt.Sprint(classifyEvent(st.Events, i, st.Nodes).kind, " ", st.Events[i].Seq))
	}
	return strings.Join(out, ", ")
}

// A pager closes the incident that has the subject of a message that ends a trouble.
func TestOutageResolutionKeepsOtherIncidentsOpen(t *testing.T) {
	subject := func(e cluster.Event) string { return composeMessage(history(e), 0, ClusterStatus{}).Subject }
	left := note("web", "b", because(cluster.RuleEscalation, "x", cluster.CauseStandbyBlocked))
	end := subject(note("web", "a", because(cluster.RuleObserved, "x", cluster.CauseServed)))
	for _, e := range []cluster.Event{left, note("web", "a", because(cluster.RuleConflict, "x"))} {
		if subject(e) == end {
			t.Errorf("it ends %+v", e.Reason)
		}
	}
	back := note("web", "b", because(cluster.RuleStandby, "x", cluster.CauseReady))
	if subject(back) != subject(left) {
		t.Errorf("%q does not end %q", subject(back), subject(left))
	}
}

func TestIncidentIsSentOnce(t *testing.T) {
	served := func(at time.Duration) cluster.Event {
		e := note("web", "a", because(cluster.RuleEscalation, "x", cluster.CauseOutage))
		e.Time = start.Add(at)
		return e
	}
	dark := func(at time.Duration) cluster.Event {
		e := note("", "", because(cluster.RuleNoQuorum, "x"))
		e.Time = start.Add(at)
		return e
	}
	after := func(at, lasted time.Duration) cluster.Event {
		e := note("web", "a", because(cluster.RuleNoQuorum, "x", cluster.CauseOutage))
		e.Time, e.Took.Online = start.Add(at), lasted
		return e
	}
	tried := func(from, to string) cluster.Event {
		return cluster.Event{Kind: string(cluster.CmdReleased), Group: "web", From: from, To: to,
			Reason: because(cluster.RuleFailover, "x")}
	}
	doubt := note("web", "a", because(cluster.RuleEscalation, "x", cluster.CauseProbe))
	ended := note("web", "b", because(cluster.RuleObserved, "x", cluster.CauseServed))
	goesOn := note("web", "a", because(cluster.RuleEscalation, "x", cluster.CauseDown))
	stuck := func(epoch uint64) cluster.Event {
		e := note("web", "a", because(cluster.RuleEscalation, "x", cluster.CauseBlocked))
		e.Epoch = epoch
		return e
	}
	for _, c := range []struct {
		name   string
		events []cluster.Event
		want   string
	}{
		{"each blocked stop needs a human", []cluster.Event{goesOn, stuck(1), stuck(1), stuck(3)},
			"outage 1, failed 2, failed 4"},
		{"each round of tries fails", []cluster.Event{failed(), failed(), goesOn, failed(), recovered(), recovered(), failed()},
			"failed 1, failed 5, failed 7"},
		{"a service dies every minute", []cluster.Event{served(0), served(time.Minute), served(9 * time.Minute),
			served(11 * time.Minute), served(12 * time.Minute)}, "outage 1, outage 4"},
		{"a network that fails for a second each time", []cluster.Event{dark(0), dark(time.Minute), served(2 * time.Minute),
			dark(9 * time.Minute), dark(11 * time.Minute)}, "majority 1, outage 3, majority 5"},
		{"a second without a majority hides no long outage", []cluster.Event{after(0, time.Second),
			after(time.Minute, 58*time.Second), after(2*time.Minute, time.Second)}, "outage 1, outage 2"},
		{"a long outage is told, however soon it comes", []cluster.Event{served(0), goesOn, served(time.Minute)},
			"outage 1, outage 2, outage 3"},
		{"a start is news after a failure only", []cluster.Event{
			{Kind: string(cluster.CmdAssign), Group: "web", To: "a", Reason: because(cluster.RuleStart, "x")},
			takeover("a", ""),
			{Kind: string(cluster.CmdAssign), Group: "web", To: "b", Reason: because(cluster.RuleStart, "x")}},
			"failover 2, failover 3"},
		{"it ends on another node", []cluster.Event{goesOn, takeover("a", "b"), ended, recovered()},
			"outage 1, failover 2, outage 3"},
		{"it fails on every node in turn", []cluster.Event{tried("a", "b"), failed(), tried("b", "a"), failed(),
			tried("a", "b"), ended, tried("b", "a")}, "failover 1, failed 2, outage 6, failover 7"},
		{"a doubt that becomes an outage", []cluster.Event{doubt, doubt, goesOn, doubt, ended},
			"outage 1, outage 3, outage 5"},
		{"a restart that was announced", []cluster.Event{lost("a", cluster.CauseStopped), lost("a", cluster.CauseReady),
			lost("a"), lost("a", cluster.CauseReady)}, "node 3, node 4"},
		{"a node that comes and goes", []cluster.Event{lost("a", cluster.CauseFlapping), lost("a", cluster.CauseReady),
			lost("a")}, "node 3"},
		{"a node that stays away", []cluster.Event{lost("a", cluster.CauseStopped),
			note("", "a", because(cluster.RuleObserved, "x", cluster.CauseStillDown)), lost("a", cluster.CauseReady)},
			"node 2, node 3"},
		{"a node that is removed", []cluster.Event{lost("a"), {Kind: string(cluster.CmdRemoveNode), Node: "a"},
			{Kind: string(cluster.CmdRemoveNode), Node: "b"}}, "node 1, node 2"},
		{"another group", []cluster.Event{failed(), {Kind: string(cluster.CmdGroupFailed), Group: "shop"}},
			"failed 1, failed 2"},
	} {
		if got := kinds(history(c.events...), Receiver{Events: DefaultKinds}); got != c.want {
			t.Errorf("%s: sent %s, want %s", c.name, got, c.want)
		}
	}
}

// PagerDuty is told of outages and failures only. It must learn of the end of an incident, whatever that is.
func TestAlertedReceiverGetsResolution(t *testing.T) {
	down := note("web", "a", because(cluster.RuleEscalation, "x", cluster.CauseDown))
	ended := note("web", "b", because(cluster.RuleObserved, "x", cluster.CauseServed))
	st := history(down, takeover("a", "b"), ended, failed(), ended, ended)
	for _, c := range []struct {
		kind Kind
		want string
	}{{Outage, "outage 1, outage 3"}, {Failed, "failed 4, outage 5"}, {Failover, "failover 2"}} {
		if got := kinds(st, Receiver{Events: []Kind{c.kind}}); got != c.want {
			t.Errorf("who wants %s is sent %s, want %s", c.kind, got, c.want)
		}
	}
}

func TestReceiverFilters(t *testing.T) {
	other := takeover("a", "b")
	other.Group = "shop"
	worked := lost("b")
	worked.InMaintenance = true
	st := history(takeover("a", "b"), other, lost("a"), worked, lost("w"))
	for _, c := range []struct {
		r    Receiver
		want string
	}{
		{Receiver{Events: DefaultKinds}, "failover 1, failover 2, node 3, node 5"},
		{Receiver{Events: DefaultKinds, Groups: []string{"shop"}}, "failover 2, node 3, node 5"},
		{Receiver{Events: []Kind{Failover}}, "failover 1, failover 2"},
		{Receiver{Events: []Kind{Move}}, ""},
	} {
		if got := kinds(st, c.r); got != c.want {
			t.Errorf("%+v is sent %s, want %s", c.r, got, c.want)
		}
	}
}

func TestQueueIsBounded(t *testing.T) {
	r := Receiver{Events: []Kind{Node}}
	events := make([]cluster.Event, maxWaiting+30)
	for i := range events {
		events[i] = lost("a")
	}
	st := history(events...)
	if q := r.pending(st, 10); q.omitted != 20 || q.lastOmitted != 30 || len(q.waiting) != maxWaiting || q.waiting[0] != 30 ||
		q.estimated {
		t.Errorf("unexpected result %+v", q)
	}
	m := omissionMessage(st, r.pending(st, 10), 1)
	if m.Title != "idm: 21 events were left out" {
		t.Error(m.Title)
	}
	st.Events = st.Events[50:] // the history has a bound, too
	if q := r.pending(st, 10); q.omitted != 40 || q.lastOmitted != 50 || len(q.waiting) != 80 || !q.estimated {
		t.Errorf("unexpected result %+v", q)
	}
	if q := r.pending(st, st.Seq); q.omitted != 0 || len(q.waiting) != 0 || q.end != st.Seq {
		t.Errorf("unexpected result %+v", q)
	}
}

func TestQuorumAlertIsRaisedAndResolvedOnce(t *testing.T) {
	var l quorumAlert
	for _, c := range []struct {
		at        time.Duration
		hasQuorum bool
		due       bool
	}{{0, true, false}, {1, false, false}, {59, false, false}, {60, true, false}, {61, false, false}, {120, false, false},
		{121, false, true}, {122, false, false}, {400, false, false}, {401, true, true}, {402, true, false}} {
		due, wait := l.update(c.hasQuorum, start.Add(c.at*time.Second), time.Minute)
		if due != c.due || !due && wait <= 0 {
			t.Errorf("at %d: due %t, wait %v", c.at, due, wait)
		}
		if due {
			l.markSent(c.hasQuorum)
		}
	}
}

// Who is woken by a lost node often begins a maintenance to repair it. The incident must end all the same.
func TestAlertResolvesInMaintenanceMode(t *testing.T) {
	in := func(e cluster.Event) cluster.Event { e.InMaintenance = true; return e }
	back := lost("a", cluster.CauseReady)
	unready := note("web", "a", because(cluster.RuleStandby, "x"))
	ready := note("web", "a", because(cluster.RuleStandby, "x", cluster.CauseReady))
	for _, c := range []struct {
		events []cluster.Event
		want   string
	}{
		{[]cluster.Event{lost("a"), in(back)}, "node 1, node 2"},
		{[]cluster.Event{in(lost("a")), in(back)}, ""},
		{[]cluster.Event{lost("a"), back, in(lost("a")), in(back)}, "node 1, node 2"},
		{[]cluster.Event{lost("b"), in(lost("a")), in(back)}, "node 1"},
		{[]cluster.Event{unready, in(lost("a")), in(back), in(ready)}, "standby 1, standby 4"},
	} {
		if got := kinds(history(c.events...), Receiver{Events: DefaultKinds}); got != c.want {
			t.Errorf("sent %s, want %s", got, c.want)
		}
	}
}

func TestASideResourceIsAWarning(t *testing.T) {
	st := history(note("web", "b", because(cluster.RuleEscalation, "x", cluster.CauseWarning)))
	m := composeMessage(st, 0, served)
	if sent := kinds(st, Receiver{Events: DefaultKinds}); sent != "failed 1" || m.Severity != Warning ||
		m.Subject == "group web" {
		t.Errorf("sent %s: %+v", sent, m)
	}
}

func TestBlockedStopOnPreviousOwnerIsResolved(t *testing.T) {
	step := func(kind cluster.StepKind) cluster.Event {
		return cluster.Event{Group: "web", Node: "a", Reason: cluster.Step{Kind: kind}.Reason("a")}
	}
	blocked, left, cleared := step(cluster.StepBlocked), step(cluster.StepBlocked), step(cluster.StepCleared)
	left.Reason.Cause = cluster.CauseStandbyBlocked
	ready := note("web", "a", because(cluster.RuleStandby, "x", cluster.CauseReady))
	events := []cluster.Event{left, cleared, cleared, blocked, cleared, left, ready, ready}
	for i, want := range []bool{false, true, false, false, false, false, true, false} {
		n := classifyEvent(events, i, nil)
		if (n.over && n.kind == Failed) != want || want && n.subject != classifyEvent(events, 0, nil).subject {
			t.Errorf("event %d: %+v", i, n)
		}
	}
}

// The alarm about the blocked owner ends when the next one serves. That the service may run twice goes on.
func TestAStopThatStaysBlockedAfterATakeoverIsCriticalOnce(t *testing.T) {
	standby := note("web", "a", because(cluster.RuleStandby, "x", cluster.CauseStandbyBlocked))
	for before, human := range map[cluster.Cause]bool{cluster.CauseBlocked: true, cluster.CauseStandbyBlocked: false} {
		st := history(note("web", "a", because(cluster.RuleEscalation, "x", before)), takeover("a", "b"), standby)
		if n := classifyEvent(st.Events, 2, nil); n.needsOperator != human || strings.Contains(n.advice, "twice") != human {
			t.Errorf("after %s: %+v", before, n)
		}
	}
}
