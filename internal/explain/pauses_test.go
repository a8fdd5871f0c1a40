package explain

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

func TestOnlyThePauseAndTheKillOfTheIncidentAreNamed(t *testing.T) {
	failover := time.Date(2030, 1, 1, 3, 0, 0, 0, time.UTC)
	timing, err := lease.Derive(lease.Standard, lease.Filter, lease.Overrides{})
	if err != nil {
		t.Fatal(err)
	}
	for name, c := range map[string]struct {
		node  string
		after time.Duration // from the failover to the end of the pause and the kill
		named bool
	}{
		"during the failover": {"tomcat1", time.Second, true},
		"on another node":     {"tomcat3", time.Second, false},
		"the night before":    {"tomcat1", -24 * time.Hour, false},
		"the night after":     {"tomcat1", 24 * time.Hour, false},
	} {
		end := failover.Add(c.after)
		st := api.Status{Timing: timing, Nodes: []api.NodeStatus{{Name: c.node,
			Pauses: []cluster.Pause{{Node: c.node, End: end, Length: 13800 * time.Millisecond}}}}}
		var g api.GroupStatus
		g.Name, g.Owner, g.State, g.Move = "web", "tomcat2", api.GroupOnline, &api.Move{}
		g.Move.Seq, g.Move.Time, g.Move.From, g.Move.To = 5, failover, "tomcat1", "tomcat2"
		g.Move.Reason.Rule = cluster.RuleNodeLost
		kill := cluster.Event{Seq: 6, Time: end, Kind: string(cluster.CmdNote), Group: "web", Node: c.node,
			Reason: cluster.Step{Kind: cluster.StepKilled, Resource: "tomcat"}.Reason(c.node)}
		why := Group(st, []cluster.Event{kill}, g).Why
		for _, sentence := range []string{c.node + " was paused for 14 s", "had killed tomcat on " + c.node} {
			if strings.Contains(why, sentence) != c.named {
				t.Errorf("%s: %q in %q: want %t", name, sentence, why, c.named)
			}
		}
	}
}
