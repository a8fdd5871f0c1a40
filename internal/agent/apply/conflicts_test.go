package apply

import (
	"net/netip"
	"strings"
	"testing"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/resources"
	"hacluster/vip"
)

func TestConflictingVIPIsRefused(t *testing.T) {
	specs := []vip.Spec{{Group: "web", Resource: "ip", Address: netip.MustParsePrefix("10.0.0.5/24")}}
	had := config.Cluster{Groups: []config.Group{{
		Resources: []config.Resource{{ResourcePolicy: cluster.ResourcePolicy{Address: true},
			Spec: resources.Spec{Address: specs[0].Address}}}}}}
	for name, c := range map[string]struct {
		old       config.Cluster
		responses map[string]preflightResponse
		want      string
	}{
		"free":                     {config.Cluster{}, map[string]preflightResponse{"n1": {VIPHolders: []string{""}}}, ""},
		"a member that cannot say": {config.Cluster{}, map[string]preflightResponse{"n1": {}}, ""},
		"another machine": {config.Cluster{}, map[string]preflightResponse{"n1": {VIPHolders: []string{""}},
			"n2": {VIPHolders: []string{"a printer"}}}, "the virtual IP 10.0.0.5 of group web is already in use by a printer"},
		"set by hand on a member": {config.Cluster{},
			map[string]preflightResponse{"n1": {VIPHolders: []string{heldLocally}},
				"n2": {VIPHolders: []string{"n1"}}}, ""},
		"the cluster has it already": {had, map[string]preflightResponse{"n2": {VIPHolders: []string{"n1"}}}, ""},
	} {
		got := ""
		if err := checkVIPConflicts(specs, c.old, c.responses); err != nil {
			got = err.Error()
		}
		if got != c.want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}

// A service that predates its group keeps running where it is, and no second instance is started.
func TestCheckRunningUnits(t *testing.T) {
	file := func(group string) config.Cluster {
		c, err := config.ParseCluster("cluster.toml", []byte("name = \"lab\"\n[[group]]\nname = \""+group+
			"\"\npreferred_owners = [\"n2\", \"n1\"]\n[[group.resource]]\nname = \"apache\"\ntype = \"systemd\"\nunit = \"apache2\"\n"), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	owned := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1", Phase: cluster.PhaseOwned}}}
	runs := preflightResponse{ActiveUnits: []string{"apache2.service"}}
	for name, c := range map[string]struct {
		st        cluster.State
		responses map[string]preflightResponse
		want      string
	}{
		"nowhere": {cluster.State{}, map[string]preflightResponse{"n1": {}}, ""},
		"on one": {cluster.State{}, map[string]preflightResponse{"n1": {}, "n2": runs},
			"apache2.service keeps running on n2, which gets group web"},
		"on two": {cluster.State{}, map[string]preflightResponse{"n1": runs, "n2": runs},
			"apache2.service runs on n1 and n2, and will be stopped on n1"},
		"on two, and the preferred owner is paused": {cluster.State{Nodes: map[string]cluster.NodeState{"n2": {Admin: cluster.AdminPaused}}},
			map[string]preflightResponse{"n1": runs, "n2": runs}, "apache2.service runs on n1 and n2, and will be stopped on the standby"},
		"on the owner": {owned, map[string]preflightResponse{"n1": runs, "n2": {}}, ""},
		"it is still stopping": {cluster.State{}, map[string]preflightResponse{"n2": {StoppingUnits: runs.ActiveUnits}},
			"apache2.service is still stopping on n2, so it could run on two nodes at the same time"},
		"not where its group is": {owned, map[string]preflightResponse{"n1": {}, "n2": runs},
			"apache2.service is running on n2, but group web is on n1, so the unit would run on two nodes at the same time"},
	} {
		_, effects, err := checkRunningUnits(c.st, config.Cluster{}, file("web"), c.responses)
		if err != nil {
			effects = []string{err.Error()}
		}
		want := text.Local.Choose(c.want, strings.ReplaceAll(c.want, ".service", ""))
		if got := strings.Join(effects, "\n"); got != want {
			t.Errorf("%s: got %q", name, got)
		}
	}
}
