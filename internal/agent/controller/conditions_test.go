package controller

import (
	"cmp"
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/peer/gossip"
)

// healthySetup returns two members and a witness that have been up for an hour.
func healthySetup() setupInspection {
	in := setupInspection{reports: map[string]cluster.Report{}, upFor: map[string]time.Duration{},
		peers: func() []gossip.Member { return nil }}
	in.state.Nodes = map[string]cluster.NodeState{}
	in.state.Policy.NeedsFilter = true
	in.state.Voters.Names = []string{"a", "b", "w"}
	for name, role := range map[string]cluster.Role{"a": cluster.RoleMember, "b": cluster.RoleMember, "w": cluster.RoleWitness} {
		in.state.Nodes[name] = cluster.NodeState{ID: name, Role: role, Addresses: []string{name + ":7400"}}
		in.reports[name] = cluster.Report{}
		if role == cluster.RoleMember {
			in.reports[name] = cluster.Report{Abilities: cluster.Abilities{{Name: cluster.AbilityFilter}}}
		}
		in.upFor[name] = time.Hour
	}
	return in
}

func TestSetupConditions(t *testing.T) {
	type change func(*setupInspection)
	report := func(node string, edit func(*cluster.Report)) change {
		return func(in *setupInspection) {
			r := in.reports[node]
			edit(&r)
			in.reports[node] = r
		}
	}
	cannotReach := func(node, other string) change {
		return report(node, func(r *cluster.Report) { r.UnreachableNodes = []string{other} })
	}
	noFilter := report("b", func(r *cluster.Report) {
		r.Abilities = cluster.Abilities{{Name: cluster.AbilityFilter, Error: "no nf_tables"}}
	})
	noFreezer := report("b", func(r *cluster.Report) {
		r.Abilities = append(r.Abilities, cluster.AbilityTest{Name: cluster.AbilityFreeze, Error: "cgroup v1"})
	})
	freezeFor := func(timeout time.Duration) change {
		return func(in *setupInspection) {
			in.state.Policy.Groups = []cluster.GroupPolicy{{Name: "web", Resources: []cluster.ResourcePolicy{{FreezeTimeout: timeout}}}}
		}
	}
	ownLease := report("b", func(r *cluster.Report) { r.Bound = time.Second })
	noAddress := report("a", func(r *cluster.Report) { r.Conditions = []incident.Condition{{Code: catalog.NodeAddressMissing}} })
	down := func(in *setupInspection) { delete(in.upFor, "b") }
	justBack := func(in *setupInspection) { in.upFor["a"] = time.Second }
	excluded := func(in *setupInspection) { in.state.Revoked = map[string]time.Time{"b": {}} }
	gossips := func(in *setupInspection) {
		in.peers = func() []gossip.Member { return []gossip.Member{{Name: "b", Alive: true}} }
	}
	oneMember := func(in *setupInspection) {
		delete(in.state.Nodes, "b")
		in.state.Voters.Names = []string{"a", "w"}
	}
	for name, c := range map[string]struct {
		changes []change
		code    catalog.Code
		node    string
		says    string // a part of the cause or the remedy that comes from an argument
	}{
		"nothing is wrong":                   {},
		"a member lacks the filter":          {[]change{noFilter}, catalog.FilterUnavailable, "b", "no nf_tables"},
		"it has its own lease length":        {changes: []change{noFilter, ownLease}},
		"it is down":                         {changes: []change{noFilter, down}},
		"a member cannot freeze":             {[]change{noFreezer, freezeFor(time.Minute)}, catalog.FreezeUnavailable, "b", "cgroup v1"},
		"it does not have to":                {changes: []change{noFreezer, freezeFor(0)}},
		"an excluded node is off":            {changes: []change{excluded, down}},
		"an excluded node is running":        {[]change{excluded, down, gossips}, catalog.ExcludedNodeRunning, "b", "--rejoin b"},
		"a firewall blocks a port":           {[]change{cannotReach("b", "a")}, catalog.PortBlocked, "a", "from b to a:7400"},
		"the blocked node has just returned": {changes: []change{cannotReach("b", "a"), justBack}},
		"the node has lost its address":      {changes: []change{cannotReach("b", "a"), noAddress}},
		"both directions are blocked":        {[]change{cannotReach("b", "a"), cannotReach("a", "b")}, catalog.NodesDisconnected, "a", "a and b"},
		"a member and a witness":             {[]change{oneMember}, catalog.TwoVoters, "", "--role member"},
	} {
		t.Run(name, func(t *testing.T) {
			in := healthySetup()
			for _, apply := range c.changes {
				apply(&in)
			}
			got := slices.Concat(in.nodeConditions(), in.portConditions(), in.voterConditions())
			if c.code == "" && len(got) == 0 {
				return
			}
			if len(got) != 1 || got[0].Code != c.code || cmp.Or(got[0].Subject.Node, got[0].Subject.Name) != c.node {
				t.Fatalf("got %+v, want %q about %q", got, c.code, c.node)
			}
			d := incident.Incident{Condition: got[0]}.Describe(time.Now(), nil)
			if text := d.Cause + " " + d.Remedy; !strings.Contains(text, c.says) {
				t.Errorf("%q lacks %q", text, c.says)
			}
		})
	}
}

// A validation rule that an upgrade introduces must not stop running groups, but must not go unnoticed either.
func TestOutdatedConfigRaisesCondition(t *testing.T) {
	for agent, want := range map[string]int{"heartbeat:pgsql": 0, "/usr/lib/ocf/resource.d/heartbeat/IPaddr2": 1} {
		var st cluster.State
		st.ConfigVersion = 1
		st.ConfigText = "name = \"idm\"\n[[group]]\nname = \"db\"\n[[group.resource]]\nname = \"db\"\ntype = \"ocf\"\n" +
			"agent = \"" + agent + "\"\n"
		st.Incidents.Open = []incident.Incident{{ID: 1, Condition: incident.Condition{Code: catalog.ConfigOutdated}}}
		var c Controller
		if got := c.configConditions(st); len(got) != 1 {
			t.Errorf("%s: the open incident was not kept during the check: %+v", agent, got)
		}
		c.background.Wait()
		if got := c.configConditions(st); len(got) != want {
			t.Errorf("%s: got %+v, want %d conditions", agent, got, want)
		}
	}
}
