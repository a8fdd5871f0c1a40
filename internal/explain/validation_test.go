package explain

import (
	"strings"
	"testing"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/api/apitest"
	"hacluster/internal/catalog"
	"hacluster/internal/cluster"
	"hacluster/internal/lease"
)

// TestValidate has what each check looks at as a sentence: what is wrong, and what is said of it.
func TestValidate(t *testing.T) {
	gate := func(s *api.Status) {
		s.Timing, _ = lease.Derive(lease.LAN, lease.Filter, lease.Overrides{})
		for i := range s.Nodes {
			s.Nodes[i].HasFilter = true
		}
	}
	for name, c := range map[string]struct {
		set  func(s *api.Status)
		want Result
		line string // check, subject and part of the detail
	}{
		"a healthy cluster": {func(*api.Status) {}, "ok", "leader : w1"},
		"no leader":         {func(s *api.Status) { s.Leader = "" }, "error", "leader : there is none"},
		"an answer without the leader": {func(s *api.Status) { s.Stale = true }, "error",
			"leader : n1 cannot reach a leader"},
		"a member is down":   {func(s *api.Status) { s.Nodes[1].State = "down" }, "error", "member n2: is down"},
		"a member is paused": {func(s *api.Status) { s.Nodes[1].State = "paused" }, "warn", "member n2: is paused"},
		"a member has not come yet": {func(s *api.Status) { s.Nodes[1].State, s.Nodes[1].Voter = "joining", false },
			"warn", "member n2: has joined"},
		"a member does not vote": {func(s *api.Status) { s.Nodes[1].Voter = false }, "warn", "member n2: does not vote"},
		"enough others vote": {func(s *api.Status) {
			s.Nodes = append(s.Nodes, s.Nodes[1])
			s.Nodes[3].Name, s.Nodes[3].Voter = "n4", false
		}, "ok", "member n4: does not vote: 3 others do"},
		"no voter to spare": {func(s *api.Status) { s.Quorum.Alive = 2 }, "warn", "quorum : 2 of 3"},
		"no quorum":         {func(s *api.Status) { s.Quorum.Alive = 1 }, "error", "quorum : 1 of 3"},
		"two versions":      {func(s *api.Status) { s.Nodes[1].Version = "0.1.0" }, "warn", "version n2: runs 0.1.0"},
		"lifetime, and who could not": {func(*api.Status) {}, "ok",
			"kernel-lease n2: could not carry the gate: no nf_tables"},
		"lifetime, and all could": {func(s *api.Status) {
			gate(s)
			s.Timing, _ = lease.Derive(lease.LAN, lease.Address, lease.Overrides{})
		}, "ok", "kernel-lease : address lifetime. If a node becomes unreachable, failover starts after 2.5s. All " +
			"nodes support the faster nftables filter"},
		"gate, fast": {func(s *api.Status) { gate(s); s.Timing, _ = lease.Derive(lease.Fast, lease.Filter, lease.Overrides{}) },
			"ok", "kernel-lease : nftables filter. If a node becomes unreachable, failover starts after 126ms"},
		"gate": {gate, "ok", "kernel-lease : nftables filter. If a node becomes unreachable, failover starts after 2.5s"},
		"gate, and one cannot": {func(s *api.Status) { gate(s); s.Nodes[1].HasFilter = false }, "error",
			"kernel-lease n2: owns nothing"},
		"gate, and the witness cannot": {func(s *api.Status) { gate(s); s.Nodes[2].HasFilter = false }, "ok",
			"kernel-lease : gate"},
		"gate, and one is slower": {func(s *api.Status) {
			gate(s)
			n := &s.Nodes[1]
			n.Enforcement = "agent, supervisor only"
			n.HasFilter, n.NoFilterReason = false, "Windows has no gate"
			n.TakeoverWait = 2 * time.Second
		}, "ok", "kernel-lease n2: Windows has no gate: agent, supervisor only. If this node becomes unreachable, " +
			"failover starts after 2s"},
		"another configuration": {func(s *api.Status) { s.Nodes[2].Config = 6 }, "warn",
			"config w1: follows version 6, not 7"},
		"a configuration that is not read": {func(s *api.Status) { s.Nodes[2].Config = 0 }, "warn",
			"config w1: has not reported that it uses configuration version 7"},
		"groups that are not known yet": {func(s *api.Status) { s.Groups, s.Stale = nil, true }, "error",
			"group : unknown until this node has contacted a leader"},
		"no group":            {func(s *api.Status) { s.Groups = nil }, "warn", "group : no groups are configured"},
		"a group that failed": {func(s *api.Status) { s.Groups[0].State = "failed" }, "error", "group web: failed"},
		"a maintenance": {func(s *api.Status) { s.Maintenance = cluster.Maintenances{{}} }, "warn",
			"standby : the cluster is in maintenance"},
		"a service that answers wrongly": {func(s *api.Status) {
			s.Groups[0].Resources = []api.ResourceStatus{{Name: "tomcat", Node: s.Groups[0].Owner, Health: "unhealthy"}}
		}, "error", "group web: tomcat is unhealthy"},
		"a firewall": {func(s *api.Status) { s.Warnings = []string{cluster.VIPUnreachablePrefix + "web on n1: x"} }, "warn",
			"group web: clients may be kept out"},
		"a group on its way": {func(s *api.Status) { s.Groups[0].State = "pending" }, "warn", "group web: pending"},
		"a group that is wanted offline": {func(s *api.Status) { s.Groups[0].State, s.Groups[0].Offline = "offline", true },
			"ok", "group web: taken offline by an administrator. To start it, run `hactl group online web`"},
		"a group that is offline": {func(s *api.Status) {
			s.Groups[0].State, s.Groups[0].Phase = "offline", "unowned"
		}, "error", "group web: offline"},
		"no standby is ready": {func(s *api.Status) {
			s.Groups[0].Standbys[0] = api.StandbyStatus{Node: "n2", Why: catalog.Quote("down")}
		}, "warn", "standby web: none is ready: n2 (down)"},
		"nowhere to go": {func(s *api.Status) { s.Groups[0].Standbys = nil }, "warn", "standby web: no other node"},
		"a node warns": {func(s *api.Status) { s.Warnings = []string{"n1: the unit is enabled"} }, "warn",
			"report n1: the unit is enabled"},
		"what another check has said": {func(s *api.Status) {
			s.Warnings = []string{"group web has no node to fail over to", "n1: " + api.NoGateWarning}
		}, "ok", "report : no node reports a warning"},
	} {
		t.Run(name, func(t *testing.T) {
			st := apitest.HealthyStatus(time.Unix(0, 0))
			c.set(&st)
			v := Validate(st, nil)
			if v.Result != c.want {
				t.Errorf("verdict %s, want %s: %+v", v.Result, c.want, v.Checks)
			}
			found := false
			for _, check := range v.Checks {
				found = found || strings.HasPrefix(check.Check+" "+check.Subject+": "+check.Detail, c.line)
				if check.Result == "" || check.Detail == "" {
					t.Errorf("incomplete: %+v", check)
				}
			}
			if !found {
				t.Errorf("no check contains %q: %+v", c.line, v.Checks)
			}
		})
	}
}

func TestAColdStandbyOnWhichTheGroupHasFailedIsAWarning(t *testing.T) {
	g := api.GroupStatus{Name: "web", State: api.GroupOnline, Notes: []string{api.FailedOn + "b"},
		Standbys: []api.StandbyStatus{{Node: "b", Ready: true}}}
	if got := checkStandbys(api.Status{Groups: []api.GroupStatus{g}}); got[0].Result != Warn {
		t.Errorf("unexpected result %+v", got)
	}
}

func TestLostOnlyVoterNamesTheSurvivor(t *testing.T) {
	nodes := []api.NodeStatus{{Name: "n1", Role: cluster.RoleMember}, {Name: "n2", Role: cluster.RoleMember},
		{Name: "w", Role: cluster.RoleWitness}}
	for asked, nodes := range map[string][]api.NodeStatus{"n2": nodes[:2], "w": nodes} {
		got := checkQuorum(api.Status{Node: asked, Stale: true, Nodes: nodes,
			Quorum: api.Quorum{Voters: 1, Needed: 1, Dynamic: true, OnlyVoter: "n1"}})[0].Detail
		if !strings.Contains(got, "`hactl cluster force-quorum` on n2.") || strings.Contains(got, "witness") {
			t.Errorf("on %s: %s", asked, got)
		}
	}
}
