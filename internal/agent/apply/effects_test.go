package apply

import (
	"slices"
	"strings"
	"testing"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
)

func TestDescribeStartsAndStops(t *testing.T) {
	file := func(runOn ...string) config.Cluster {
		text := "name = \"lab\"\n[[group]]\nname = \"web\"\n"
		if slices.Contains(runOn, "every-node") {
			text += "standby = \"hot\"\n"
		}
		for i, on := range runOn {
			if on != "" {
				text += "[[group.resource]]\nname = \"r" + string(rune('1'+i)) + "\"\ntype = \"process\"\ncommand = [\"/bin/r" +
					string(rune('1'+i)) + "\"]\nrun_on = \"" + on + "\"\n"
			}
		}
		c, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1", Phase: cluster.PhaseOwned}}}
	st.Nodes = map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember}}
	onN1 := file("every-node")
	onN1.Groups[0].Resources[0].PossibleOwners = []string{"n1"}
	for name, c := range map[string]struct {
		old, next config.Cluster
		want      string
	}{
		"a standby is excluded": {file("every-node"), onN1, "group web: r1 stops on n2"},
		"a standby is admitted": {onN1, file("every-node"), "group web: r1 starts on n2"},
		"a standby becomes hot": {file("owner"), file("every-node"), "group web: r1 also starts on the standby nodes"},
		"a standby becomes cold": {file("every-node"), file("owner"),
			"group web: r1 stops on the standby nodes"},
		"news": {file("owner"), file("owner", "every-node", "owner"),
			"group web: r2 starts on every node\ngroup web: r3 starts on n1\ngroup web: r2, r3 must start " +
				"successfully, or the group fails. Until then the group is pending"},
		"nothing": {file("owner", "every-node"), file("owner", "every-node"), ""},
	} {
		if got := strings.Join(describeStartsAndStops(st, c.old, c.next, nil), "\n"); got != c.want {
			t.Errorf("%s: got %q, want %q", name, got, c.want)
		}
	}
}

func TestLosingVIPOrServiceCausesOutage(t *testing.T) {
	file := func(groups ...string) config.Cluster {
		text := "name = \"lab\"\n"
		for _, g := range groups {
			name, address, _ := strings.Cut(g, " ")
			text += "[[group]]\nname = \"" + name + "\"\n[[group.resource]]\nname = \"service\"\ntype = \"process\"\n" +
				"command = [\"/bin/" + name + "\"]\n"
			if address != "" {
				text += "[[group.resource]]\nname = \"vip\"\ntype = \"address\"\naddress = \"" + address + "\"\n"
			}
		}
		c, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	const five, six = "10.0.0.5/24", "10.0.0.6/24"
	addressOnly := func() config.Cluster {
		c := file("web " + five)
		c.Groups[0].Resources = c.Groups[0].Resources[1:]
		return c
	}
	replaced := func(name string) config.Cluster {
		c := file("web " + five)
		c.Groups[0].Resources[0].Name, c.Groups[0].Resources[0].Spec.Command = name, []string{"/bin/next"}
		return c
	}
	joined := func(action cluster.RestartAction, needs ...cluster.Dependency) config.Cluster {
		c := file("web " + five)
		g, more := &c.Groups[0], replaced("next").Groups[0].Resources[0]
		more.RestartAction = action
		g.Resources = append(g.Resources, more)
		g.Resources[1].DependsOn = &cluster.Dependency{All: append(needs, cluster.Dependency{Name: "service"})}
		return c
	}
	for name, c := range map[string]struct {
		owner string
		next  config.Cluster
		want  bool
	}{
		"it is gone":                       {"n1", file("web"), true},
		"it is gone, and nobody used it":   {"", file("web"), false},
		"another group gets it":            {"n1", file("web", "shop "+five), false},
		"it changes, which is looked at":   {"n1", file("web " + six), false},
		"it stays, and a group is new too": {"n1", file("web "+five, "shop "+six), false},
		"it stays without its service":     {"n1", addressOnly(), true},
		"it waits for a new service":       {"n1", joined(cluster.RestartOnly, cluster.Dependency{Name: "next"}), true},
		"it is pending for a new service":  {"n1", joined(cluster.RestartThenFailover), true},
		"a side resource is new":           {"n1", joined(cluster.RestartNone), false},
		"another service takes its place":  {"n1", replaced("next"), true},
		"its service changes":              {"n1", replaced("service"), false},
	} {
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: c.owner}}}
		if got := causesOutage(st, file("web "+five), c.next, nil); got != c.want {
			t.Errorf("%s: got %t", name, got)
		}
	}

	st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1"}}}
	side, needs := joined(cluster.RestartNone), joined(cluster.RestartOnly, cluster.Dependency{Name: "next"})
	for state, want := range map[cluster.ResourceState]bool{cluster.StateOnline: false, cluster.StateFailed: true} {
		v := scheduler.View{Nodes: map[string]scheduler.Node{"n1": {Report: cluster.Report{Groups: map[string]cluster.GroupReport{
			"web": {Resources: map[string]cluster.ResourceReport{"next": {State: state}}}}}}}}
		if got := causesOutage(st, side, needs, collectOwnerReports(st, v, side, needs).down); got != want {
			t.Errorf("a side resource that is %s is needed from now on: got %t", state, got)
		}
	}
	mounted := joined(cluster.RestartOnly)
	mounted.Groups[0].Resources[0].DependsOn = &cluster.Dependency{Name: "next"}
	if !causesOutage(st, mounted, file("web "+five), nil) {
		t.Error("what the service depended on is removed")
	}
	if causesOutage(st, needs, file("web "+five), nil) {
		t.Error("one of two services behind the address is removed")
	}
	alone := joined(cluster.RestartNone)
	alone.Groups[0].Resources = alone.Groups[0].Resources[1:]
	alone.Groups[0].Resources[0].DependsOn = nil
	if !causesOutage(st, side, alone, nil) {
		t.Error("only a side resource is left")
	}
}

// The standby has failed with the new settings, and the administrator removes it from the possible owners.
func TestRemovingStandbyTriggersDeferredRestart(t *testing.T) {
	for name, c := range map[string]struct {
		owners   []string
		renames  []cluster.Rename
		previous bool
		want     int
	}{
		"its standby stays": {previous: true},
		"it is gone":        {owners: []string{"n1"}, previous: true, want: 1},
		"nothing waits":     {owners: []string{"n1"}},
		"a name changes":    {renames: []cluster.Rename{{Group: "old", To: "web"}}, previous: true, want: 1},
	} {
		st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1"}},
			Nodes: map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember}}}
		st.Policy.Groups = []cluster.GroupPolicy{{Name: "web", PossibleOwners: c.owners,
			Resources: []cluster.ResourcePolicy{{RunOn: cluster.RunOnEveryNode}}}}
		if got := describeDeferredRestarts(st, c.renames, map[string]bool{"web": c.previous}); len(got) != c.want {
			t.Errorf("%s: %q", name, got)
		}
	}
}

func TestNewPreferredOwnerPredictsMove(t *testing.T) {
	now := time.Unix(1000, 0)
	st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "n1", Phase: cluster.PhaseOwned}},
		Nodes: map[string]cluster.NodeState{}}
	st.ConfigVersion = 2
	view := scheduler.View{Self: "n1", Nodes: map[string]scheduler.Node{}}
	for _, name := range []string{"n1", "n2"} {
		st.Nodes[name] = cluster.NodeState{Role: cluster.RoleMember, Admin: cluster.AdminUp}
		n := scheduler.Node{LastSeen: now}
		n.Report.ConfigVersion = 1
		view.Nodes[name] = n
	}
	for preferred, want := range map[string]string{"n1": "", "n2": "group web: moves to n2 immediately, with " +
		"downtime until it has started on that node: group web fails back from n1 to its preferred owner n2"} {
		c, err := config.ParseCluster("cluster.toml", []byte("name = \"lab\"\n[[group]]\nname = \"web\"\n"+
			"preferred_owners = [\""+preferred+"\"]\nauto_failback = \"allow\"\n"+
			"[[group.resource]]\nname = \"app\"\ntype = \"process\"\ncommand = [\"/bin/app\"]\n"), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		st.Policy = c.Policy()
		st.Policy.NeedsFilter = false
		if got := strings.Join(describeMoves(st, view, now), "\n"); got != want {
			t.Errorf("%s is preferred: got %q", preferred, got)
		}
	}
}
