package explain

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
)

// What was found out is shown beside the trouble that it is about, and beside no other.
func TestDiagnosticsBelongToOneIncident(t *testing.T) {
	night := time.Date(2026, 3, 1, 3, 0, 0, 0, time.UTC)
	event := func(seq uint64, kind cluster.CommandKind, after time.Duration, cause cluster.Cause) cluster.Event {
		return cluster.Event{Seq: seq, Time: night.Add(after), Kind: string(kind), Group: "web", Node: "a",
			Reason: cluster.Reason{Cause: cause, Evidence: []catalog.Message{catalog.Quote("hung" + "; diagnosis: " + "2 threads wait")}}}
	}
	found := func(seq uint64, after time.Duration) cluster.Event {
		e := event(seq, cluster.CmdNote, after, "")
		e.Reason = cluster.Step{Resource: "tomcat", Kind: cluster.StepHangDiagnostics, Why: catalog.Quote("9 threads wait"),
			File: "/x"}.Reason("a")
		return e
	}
	planned := event(5, cluster.CmdReleased, 0, "")
	move := planned
	move.Reason.Rule = cluster.RuleFailover
	outage := event(5, cluster.CmdNote, 0, cluster.CauseOutage)
	trouble := event(5, cluster.CmdNote, 0, "")
	for name, c := range map[string]struct {
		e      cluster.Event
		others []cluster.Event
		want   bool
	}{
		"soon after a move":             {move, []cluster.Event{move, found(6, 2*time.Second)}, true},
		"before a slow move":            {move, []cluster.Event{found(4, -time.Minute), move}, true},
		"before a planned move":         {planned, []cluster.Event{found(4, -time.Minute), planned}, false},
		"of a later trouble":            {move, []cluster.Event{move, found(6, time.Hour)}, false},
		"days before a move":            {move, []cluster.Event{found(4, -48*time.Hour), move}, false},
		"at the beginning of an outage": {outage, []cluster.Event{found(4, -time.Hour), outage}, true},
		"of an outage that had ended then": {outage, []cluster.Event{found(3, -time.Hour), event(4,
			cluster.CmdNote, -time.Minute, cluster.CauseOutage), outage}, false},
		"of an outage that ended before the move": {move, []cluster.Event{found(3, -2*time.Minute), event(4,
			cluster.CmdNote, -time.Minute, cluster.CauseServed), move}, false},
		"of a standby that was ready since": {trouble, []cluster.Event{found(3, -time.Hour), event(4,
			cluster.CmdNote, -time.Minute, cluster.CauseReady), trouble}, false},
	} {
		got := strings.Join(seen(c.e, c.others), "|")
		want := c.e.Reason.Evidence[0]
		if c.want {
			want = catalog.Quote("tomcat on a failed its probes: 9 threads wait; the rest is on a in /x|hung")
		}
		if got != want.String() {
			t.Errorf("%s: got %q, want %q", name, got, want)
		}
	}
}
