package reporting

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/cluster/clustertest"
	"hacluster/internal/core/incident"
)

// quorumLossCommands returns the proposals that concern a loss of quorum.
func (fx *fixture) quorumLossCommands() (out []cluster.Proposal) {
	for _, c := range fx.decide().Commands {
		if update, _ := c.Command.(cluster.UpdateIncidents); update.QuorumLoss != nil {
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
				Until: fx.view.Wall.Add(-time.Duration(ago[1]) * time.Second), Rebooted: off}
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
			"3m5s"},
		"one boots last": {map[string][2]int{"n1": {70, 10}, "n2": {70, 10}, "n3": {70, 1}},
			"1m0s"},
		"only voters are back": {map[string][2]int{"n1": {70, 10}, "w": {70, 10}},
			"1m0s"},
		"the witness denies it": {map[string][2]int{"n1": {70, 10}, "n3": {70, 10}, "w": {}},
			"1m0s"},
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
			if len(got) != 1 {
				t.Fatalf("got %+v", got)
			}
			fx.state = clustertest.Apply(t, fx.state, got[0])
			in, _ := fx.state.Incidents.Latest(incident.Key{Code: catalog.QuorumLost})
			if in.End.Sub(in.Since).String() != c.want || in.Cause.Code != catalog.CauseAllMachinesOff || notifications(fx.state) != "" {
				t.Errorf("got %+v, want a silent incident of %s", in, c.want)
			}
			if again := fx.quorumLossCommands(); len(again) > 0 {
				t.Errorf("proposed twice: %+v", again)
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
