package scheduler

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/cluster/clustertest"
	"hacluster/internal/timefmt"
)

// quorumLossCommands returns the proposals that concern a loss of quorum.
func (fx *fixture) quorumLossCommands() (out []cluster.Proposal) {
	for _, c := range fx.decide().Commands {
		if c.Reason.Rule == cluster.RuleNoQuorum || c.Kind() == cluster.CmdServed {
			out = append(out, c)
		}
	}
	return out
}

// setLeaderless sets the period in which each node knew no leader, in seconds before now. Other nodes become
// unreachable.
func (fx *fixture) setLeaderless(of map[string][2]int, off bool) {
	fx.view.Term = 7
	for node, v := range fx.view.Nodes {
		ago, speaks := of[node]
		if !speaks {
			v.LastSeen = fx.now.Add(-time.Hour)
		}
		v.Report.Leaderless = (cluster.Leaderless{})
		if ago != [2]int{} {
			v.Report.Leaderless = cluster.Leaderless{Since: fx.view.Wall.Add(-time.Duration(ago[0]) * time.Second),
				Until: fx.view.Wall.Add(-time.Duration(ago[1]) * time.Second), Rebooted: off, Why: "its machine was off"}
		}
		fx.view.Nodes[node] = v
	}
}

// A loss of quorum is recorded once, after it has ended (E1).
func TestQuorumLossIsRecordedOnce(t *testing.T) {
	for name, c := range map[string]struct {
		leaderless map[string][2]int
		want       string
	}{
		"all were off": {map[string][2]int{"n1": {200, 10}, "n2": {195, 10}, "w": {210, 9}},
			"no majority of the nodes from 2026-05-04T11:56:45Z to 2026-05-04T11:59:50Z (3m5s): the machines were off"},
		"one boots last": {map[string][2]int{"n1": {70, 10}, "n2": {70, 10}, "n3": {70, 1}},
			"no majority of the nodes from 2026-05-04T11:58:50Z to 2026-05-04T11:59:50Z (1m0s)"},
		"only voters are back": {map[string][2]int{"n1": {70, 10}, "w": {70, 10}},
			"no majority of the nodes from 2026-05-04T11:58:50Z to 2026-05-04T11:59:50Z (1m0s)"},
		"the witness denies it": {map[string][2]int{"n1": {70, 10}, "n3": {70, 10}, "w": {}},
			"no majority of the nodes from 2026-05-04T11:58:50Z to 2026-05-04T11:59:50Z (1m0s)"},
		"too few have said": {map[string][2]int{"n1": {70, 10}, "n2": {70, 10}}, ""},
		"one knew a leader": {map[string][2]int{"n1": {70, 10}, "n2": {}, "w": {70, 10}, "n3": {70, 10}}, ""},
		"each was alone":    {map[string][2]int{"n1": {70, 60}, "n2": {50, 40}, "w": {30, 20}}, ""},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t)
			fx.ownedByN1()
			fx.setLeaderless(c.leaderless, true)
			got := fx.quorumLossCommands()
			if c.want == "" {
				if len(got) > 0 {
					t.Errorf("got %+v", got)
				}
				return
			}
			if len(got) != 1 || !strings.HasPrefix(got[0].Reason.Message.String(), c.want) {
				t.Fatalf("got %+v", got)
			}
			fx.state = clustertest.Apply(t, fx.state, got[0])
			if again := fx.quorumLossCommands(); len(again) > 0 {
				t.Errorf("told twice: %+v", again)
			}
			if _, res := fx.state.Apply(got[0]); !res.Stale {
				t.Errorf("recorded twice: %+v", res)
			}
		})
	}
}

// One node knew a leader throughout. Losing that node must not turn the reports of the others into an outage.
func TestLostNodeReportStillDisprovesQuorumLoss(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.setLeaderless(map[string][2]int{"n1": {}, "n2": {70, 10}, "n3": {70, 10}, "w": {70, 10}}, false)
	fx.view.LeaderSince = fx.now.Add(-10 * time.Second)
	fx.setSilent("n1", 2*time.Second)
	if got := fx.quorumLossCommands(); len(got) > 0 {
		t.Errorf("got %+v", got)
	}
}

// A node whose disk hangs does not notice that its leader is lost.
func TestFailingDiskDoesNotDisproveQuorumLoss(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.setLeaderless(map[string][2]int{"n1": {70, 10}, "n2": {}, "w": {70, 10}, "n3": {70, 10}}, false)
	n := fx.view.Nodes["n2"]
	n.Report.DiskFailing = true
	fx.view.Nodes["n2"] = n
	if got := fx.quorumLossCommands(); len(got) != 1 {
		t.Errorf("got %+v", got)
	}
}

// For clients, the outage ends when the service is back, not when quorum is (E1).
func TestQuorumOutageLastsUntilGroupIsOnline(t *testing.T) {
	const dark, elected = 78, 40 // seconds ago
	at := func(ago int) time.Time { return clustertest.Wall.Add(-time.Duration(ago) * time.Second) }
	for name, c := range map[string]struct {
		off    bool
		online [2]int // seconds since tomcat and the VIP came online
		start  time.Duration
		want   string
	}{
		"all machines were off": {true, [2]int{1, 0}, 34 * time.Second,
			"group web was not served from 2026-05-04T11:58:42Z to 2026-05-04T12:00:00Z (1m18s): the machines were off; " +
				"tomcat needed 34s to start"},
		"the network was down": {false, [2]int{3600, 39}, time.Minute,
			"group web was not served from 2026-05-04T11:58:42Z to 2026-05-04T11:59:21Z (39s): " +
				"there was no majority of the nodes"},
		"clients noticed nothing": {false, [2]int{3600, 3600}, 0, ""},
	} {
		t.Run(name, func(t *testing.T) {
			fx := newFixture(t)
			fx.ownedByN1()
			fx.setLeaderless(map[string][2]int{"n1": {dark, elected}, "n2": {dark, elected}, "w": {dark, elected}}, c.off)
			fx.state = clustertest.Apply(t, fx.state, fx.quorumLossCommands()[0])
			online := func(state cluster.ResourceState) {
				fx.report("n1", cluster.GroupReport{Resources: map[string]cluster.ResourceReport{
					"tomcat": {State: state, Since: at(c.online[0]), StartDuration: c.start},
					"ip":     {State: cluster.StateOnline, Since: at(c.online[1])}}})
			}
			online(cluster.StateOnlinePending)
			if got := fx.quorumLossCommands(); len(got) > 0 {
				t.Fatalf("while it starts: %+v", got)
			}
			online(cluster.StateOnline)
			got := fx.quorumLossCommands()
			if len(got) != 1 || got[0].Kind() != cluster.CmdServed || got[0].Reason.Message.String() != c.want {
				t.Fatalf("got %+v", got)
			}
			lasted := got[0].Took.Online
			if c.want != "" && !strings.Contains(c.want, fmt.Sprint("(", timefmt.Duration(lasted), ")")) {
				t.Errorf("it lasted %v", lasted)
			}
			before := fx.state.Seq
			fx.state = clustertest.Apply(t, fx.state, got[0])
			if again := fx.quorumLossCommands(); len(again) > 0 || (fx.state.Seq > before) != (c.want != "") {
				t.Errorf("%d events, and then %+v", fx.state.Seq-before, again)
			}
		})
	}
}

func TestTakingGroupOfflineEndsQuorumOutage(t *testing.T) {
	fx := newFixture(t)
	fx.ownedByN1()
	fx.setLeaderless(map[string][2]int{"n1": {70, 10}, "n2": {70, 10}, "w": {70, 10}}, true)
	fx.state = clustertest.Apply(t, fx.state, fx.quorumLossCommands()[0])
	if fx.state.Groups["web"].QuorumLoss == nil {
		t.Fatal("nothing is known of the outage")
	}
	fx.state = clustertest.Apply(t, fx.state, cluster.Proposal{Command: cluster.SetGroupAdmin{Group: "web", Offline: true}})
	if dark := fx.state.Groups["web"].QuorumLoss; dark != nil {
		t.Errorf("it goes on: %+v", dark)
	}
}
