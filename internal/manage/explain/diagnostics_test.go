package explain

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

func codesOf(diagnostics []Diagnostic) (codes []catalog.Code) {
	for _, d := range diagnostics {
		codes = append(codes, d.Code)
	}
	return codes
}

// addStoredLogLines adds an event that only an upgraded cluster has in its history.
func (h *history) addStoredLogLines(after time.Duration, node string) {
	lines := catalog.New(catalog.LastOutput, "resource", "tomcat", "node", node).With(catalog.Quote("SEVERE"))
	h.add(after, cluster.Event{Kind: string(cluster.CmdNote), Group: "web", Node: node,
		Reason: cluster.Reason{Rule: cluster.RuleDiagnostics, Cause: cluster.CauseOther, Message: lines}})
}

func TestDiagnosticsOfFailover(t *testing.T) {
	type change func(*history)
	dump := func(after time.Duration, node string) change {
		return func(h *history) { h.addStep(after, node, cluster.StepHangDiagnostics) }
	}
	output := func(after time.Duration) change {
		return func(h *history) { h.addStoredLogLines(after, "a") }
	}
	kill := func(after time.Duration) change {
		return func(h *history) { h.addStep(after, "a", cluster.StepKilled) }
	}
	pause := func(node int, end, length time.Duration) change {
		return func(h *history) { h.st.Nodes[node].Pauses = []cluster.Pause{{End: night.Add(end), Length: length}} }
	}
	seen := func(after time.Duration, cause cluster.Cause) change {
		return func(h *history) {
			h.add(after, cluster.Event{Kind: string(cluster.CmdNodeSeen), Node: "a", Reason: cluster.Reason{Cause: cause}})
		}
	}
	planned := func(h *history) { h.g.Move.Reason.Rule = cluster.RuleMove }
	earlierOutage := func(h *history) { h.resolve(newIncident(catalog.GroupDown, web, -3*time.Minute), -time.Minute) }
	newConfig := func(h *history) { h.add(-time.Minute, cluster.Event{Kind: string(cluster.CmdConfig)}) }
	for name, c := range map[string]struct {
		changes []change
		want    catalog.Code
	}{
		"a thread dump soon after the move":    {[]change{dump(2*time.Second, "a")}, catalog.HangDiagnostics},
		"a thread dump before a slow move":     {[]change{dump(-2*time.Minute, "a")}, catalog.HangDiagnostics},
		"two thread dumps":                     {[]change{dump(-2*time.Minute, "a"), dump(time.Second, "a")}, catalog.HangDiagnostics},
		"a thread dump of another node":        {[]change{dump(2*time.Second, "b")}, ""},
		"a thread dump before a switchover":    {[]change{dump(-time.Minute, "a"), planned}, ""},
		"a thread dump of a later failure":     {[]change{dump(time.Hour, "a")}, ""},
		"a thread dump days before":            {[]change{dump(-48*time.Hour, "a")}, ""},
		"a thread dump of an earlier outage":   {[]change{dump(-2*time.Minute, "a"), earlierOutage}, ""},
		"a thread dump with other settings":    {[]change{dump(-2*time.Minute, "a"), newConfig}, ""},
		"log lines in a stored event":          {[]change{output(time.Second)}, catalog.LastOutput},
		"old log lines before a hang":          {[]change{output(-time.Hour)}, ""},
		"a kill during the failover":           {[]change{kill(time.Second)}, catalog.ServiceKilled},
		"a kill the night after":               {[]change{kill(24 * time.Hour)}, ""},
		"a kill that a lost node reports late": {[]change{seen(time.Second, ""), seen(time.Hour, cluster.CauseReady), kill(time.Hour + time.Second)}, catalog.ServiceKilled},
		"a kill after a later loss":            {[]change{seen(time.Hour, ""), seen(2*time.Hour, cluster.CauseReady), kill(2*time.Hour + time.Second)}, ""},
		"a pause during the failover":          {[]change{pause(0, time.Second, 14*time.Second)}, catalog.NodeWasPaused},
		"a pause that the profile tolerates":   {[]change{pause(0, time.Second, 2*time.Second)}, ""},
		"a pause of another node":              {[]change{pause(1, time.Second, 14*time.Second)}, ""},
		"a pause the night before":             {[]change{pause(0, -24*time.Hour, 14*time.Second)}, ""},
		"a pause the night after":              {[]change{pause(0, 24*time.Hour, 14*time.Second)}, ""},
	} {
		h := afterFailover(t)
		for _, apply := range c.changes {
			apply(h)
		}
		var want []catalog.Code
		if c.want != "" {
			want = append(want, c.want)
		}
		if got := codesOf(h.explain().LastChange.Diagnostics); !slices.Equal(got, want) {
			t.Errorf("%s: got %v, want %v", name, got, want)
		}
	}
}

func TestDiagnosticsAppearOnceWithTheirIncident(t *testing.T) {
	h := afterFailover(t)
	h.addStep(time.Second, "a", cluster.StepHangDiagnostics)
	h.addStoredLogLines(time.Hour+time.Second, "b")
	h.open(newIncident(catalog.GroupDown, web, time.Hour))
	h.open(newIncident(catalog.GroupFailedOver, incident.Subject{Group: "web", Node: "a"}, 0))
	x := h.explain()
	if got := codesOf(x.Incidents[0].Diagnostics); !slices.Equal(got, []catalog.Code{catalog.LastOutput}) {
		t.Errorf("the outage has %v", got)
	}
	if got := x.Incidents[1].Diagnostics; len(got) != 1 || !strings.Contains(got[0].Text, "9 threads wait") ||
		!strings.Contains(got[0].Text, "/dump.txt") {
		t.Errorf("the failover has %v", got)
	}
	if got := x.LastChange.Diagnostics; len(got) > 0 {
		t.Errorf("the change of owner repeats %v", got)
	}
}
