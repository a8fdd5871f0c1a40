package apply

import (
	"cmp"
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
	"hacluster/resources"
)

// Both nodes would run the resource until the old owner has stopped it.
func TestRunningResourceCannotMoveAcrossOwners(t *testing.T) {
	read := func(groups ...string) config.Cluster {
		text := "name = \"lab\"\n"
		for _, g := range groups {
			name, what, _ := strings.Cut(g, ":")
			text += "[[group]]\nname = \"" + name + "\"\n"
			for _, w := range strings.Split(what, ",") {
				text += "[[group.resource]]\nname = \"" + w + "\"\n"
				if w == "ip" || w == "vip" {
					text += "type = \"address\"\naddress = \"198.18.0.5/24\"\ninterface = \"" + w + "0\"\n"
				} else if agent, ok := strings.CutPrefix(w, "ocf-"); ok {
					text += "type = \"ocf\"\nagent = \"heartbeat:" + agent + "\"\n"
				} else {
					text += "type = \"process\"\ncommand = [\"/bin/" + w + "\"]\n"
				}
			}
		}
		c, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	on := func(a, b string) cluster.State {
		return cluster.State{Groups: map[string]cluster.GroupState{"a": {Owner: a}, "b": {Owner: b}}}
	}
	old, agents := read("a:app,ip", "b:job"), read("a:ocf-pgsql,ip", "b:ocf-apache")
	for name, next := range map[string]config.Cluster{"is removed": read("a:ip", "b:ocf-apache"),
		"moves": read("a:ip", "b:ocf-apache,ocf-pgsql")} {
		if _, err := checkMovedResources(on("n1", "n2"), agents, next); (err != nil) != (name == "moves") {
			t.Errorf("a resource of an agent %s: %v", name, err)
		}
	}
	retiring := cluster.Report{ConfigVersion: 2, Retiring: true}
	for name, c := range map[string]struct {
		responses cluster.Report
		next      config.Cluster
		want      string
	}{
		"it still stops":     {retiring, old, "n1"},
		"it has not begun":   {cluster.Report{ConfigVersion: 1}, old, "n1"},
		"its agent is new":   {cluster.Report{}, old, "n1"},
		"it cannot read it":  {cluster.Report{Version: "1"}, old, ""},
		"it has stopped":     {cluster.Report{ConfigVersion: 2}, old, ""},
		"nothing is started": {retiring, read("a:ip"), ""},
	} {
		snap := scheduler.Snapshot{Now: time.Unix(1, 0)}
		snap.State.ConfigVersion, snap.State.Nodes = 2, map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}}
		snap.View.Nodes = map[string]scheduler.Node{"n1": {LastSeen: snap.Now, Report: c.responses}}
		if got := findStoppingNode(snap, 0, read("a:ip", "b:job"), c.next); got != c.want {
			t.Errorf("in two steps, %s: %q", name, got)
		}
	}
	// The owner was lost before it learned of the removal, so the takeover did not wait for the service to be
	// killed.
	lost := scheduler.Snapshot{View: scheduler.View{LeaderSince: time.Unix(1, 0)}}
	lost.State.ConfigVersion, lost.State.Nodes = 2, map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}}
	lost.State.PreviousConfigs = []cluster.PreviousConfig{{Text: "name = \"lab\"\n[[group]]\nname = \"a\"\n[[group.resource]]\n" +
		"name = \"app\"\ntype = \"process\"\ncommand = [\"/bin/app\"]\nkill_timeout = \"30s\"\n"}}
	for silent, want := range map[time.Duration]string{31 * time.Second: "n1", time.Minute: ""} {
		lost.Now = lost.View.LeaderSince.Add(silent)
		if got := findStoppingNode(lost, removedServiceKillWindow(lost.State, read("a:ip")), read("a:ip", "b:job"),
			old); got != want {
			t.Errorf("in two steps, %v after the loss of the owner: %q", silent, got)
		}
	}
	if d := removedServiceKillWindow(lost.State, old); d != 0 {
		t.Errorf("nothing was removed, and a lost node is waited for %v", d)
	}
	for dir, refused := range map[string]bool{"": false, "/new": true} {
		lower := read("a:app,ip", "b:job")
		lower.Groups[0].Resources[0].KillTimeout /= 2
		lower.Groups[0].Resources[0].Spec.Dir = dir
		if _, err := checkMovedResources(on("n1", "n2"), old, lower); (err != nil) != refused {
			t.Errorf("a lower kill_timeout in folder %q: %v", dir, err)
		}
	}
	for name, c := range map[string]struct {
		st         cluster.State
		next       config.Cluster
		want, hint string
	}{
		"nothing moves": {on("n1", "n2"), read("a:app,ip", "b:job"), "", ""},
		"to a group elsewhere": {on("n1", "n2"), read("a:ip", "b:job,app"),
			"app moves from group a on n1 to group b on n2", "switchover b --to n1"},
		"an address, with another interface": {on("n1", "n2"), read("a:app", "b:job,vip"),
			"ip moves from group a on n1 to group b on n2", "switchover b --to n1"},
		"to a new group": {on("n1", "n2"), read("a:ip", "b:job", "c:app"),
			"app moves from group a on n1 to group c", "without the resource"},
		"to a group on the same node":   {on("n1", "n1"), read("a:ip", "b:job,app"), "", ""},
		"from a group that is offline":  {on("", "n2"), read("a:ip", "b:job,app"), "", ""},
		"the group has only a new name": {on("n1", "n2"), read("shop:app,ip", "b:job"), "", ""},
		"renamed, and one thing changes": {on("n1", "n2"), read("shop:ip,other", "b:job,app"),
			"app moves from group shop on n1 to group b on n2", "switchover b --to n1"},
	} {
		got, hint := "", ""
		if _, err := checkMovedResources(c.st, old, c.next); err != nil {
			refused := err.(*api.Error)
			got, hint = strings.Join(refused.Details, "; "), refused.Hint
		}
		if got != c.want || !strings.Contains(hint, c.hint) {
			t.Errorf("%s: got %q, %q", name, got, hint)
		}
	}
}

// Changed settings are rolled out to the standby first, but only if the name stays the same.
func TestRenameWithChangedSettingsIsRefused(t *testing.T) {
	read := func(name, unit string) config.Cluster {
		c, err := config.ParseCluster("cluster.toml", []byte("name = \"lab\"\n"+
			"[[group]]\nname = \"idm\"\nstandby = \"hot\"\n[[group.resource]]\n"+
			"run_on = \"every-node\"\nunit = \"tomcat10.service\"\nname = \""+name+"\"\ntype = \""+unit+"\"\n"),
			config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	old := read("tomcat", "systemd")
	elsewhere := func(unit string) config.Cluster {
		c := read("tomcat", unit)
		c.Groups[0].Name = "shop"
		c.Groups[0].Resources = append(c.Groups[0].Resources, old.Groups[0].Resources[1])
		return c
	}
	old.Groups[0].Resources = append(old.Groups[0].Resources, config.Resource{ // identifies the renamed group
		ResourcePolicy: cluster.ResourcePolicy{Name: "job"}, Spec: resources.Spec{Command: []string{"/bin/job"}}})
	for name, c := range map[string]struct {
		next    config.Cluster
		refused bool
	}{"the group's name": {elsewhere("systemd"), false}, "that and the settings": {elsewhere("tomcat"), true},
		"both": {read("cat", "tomcat"), true}, "the name": {read("cat", "systemd"), false},
		"the settings": {read("tomcat", "tomcat"), false}} {
		if _, err := checkMovedResources(cluster.State{}, old, c.next); (err != nil) != c.refused {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestHotStandbyMustStopBeforeBecomingExclusive(t *testing.T) {
	read := func(group, resource string) config.Cluster {
		c, err := config.ParseCluster("c", []byte("name = \"lab\"\n[[group]]\nname = \"web\"\n"+group+
			"\n[[group.resource]]\nname = \"app\"\ntype = \"process\"\ncommand = [\"/bin/app\"]\n"+resource),
			config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	hot, cold := read(`standby = "hot"`, "run_on = \"every-node\"\npossible_owners = [\"n1\", \"n2\"]"), read("", "")
	for name, c := range map[string]struct {
		state           cluster.ResourceState
		silent, ordered bool
		want            string
	}{
		"it runs":                           {state: cluster.StateOnline, want: "running instance on n2 would be killed"},
		"it has stopped":                    {state: cluster.StateOffline},
		"its node is lost":                  {state: cluster.StateOnline, silent: true, ordered: true, want: "which is unreachable"},
		"it may have started since":         {state: cluster.StateOffline, silent: true, want: "which is unreachable"},
		"it has stopped, and is to stay so": {state: cluster.StateOffline, silent: true, ordered: true},
	} {
		snap := scheduler.Snapshot{Policy: hot.Policy(), Now: time.Unix(100, 0)}
		snap.State.Nodes = map[string]cluster.NodeState{"n1": {Role: cluster.RoleMember}, "n2": {Role: cluster.RoleMember},
			"n3": {Role: cluster.RoleMember}} // never runs the service
		snap.State.Groups = map[string]cluster.GroupState{"web": {Owner: "n1", Offline: c.ordered}}
		n2 := scheduler.Node{LastSeen: snap.Now, Report: cluster.Report{Groups: map[string]cluster.GroupReport{
			"web": {Resources: map[string]cluster.ResourceReport{"app": {State: c.state}}}}}}
		if c.silent {
			n2.LastSeen = time.Unix(1, 0)
		}
		snap.View.Nodes = map[string]scheduler.Node{"n2": n2}
		if err := checkStandbyInstancesStopped(snap, hot, cold); (err == nil) != (c.want == "") ||
			!strings.Contains(fmt.Sprint(err), c.want) {
			t.Errorf("%s: %v", name, err)
		}
		if err := cmp.Or(checkStandbyInstancesStopped(snap, hot, hot),
			checkStandbyInstancesStopped(snap, cold, hot)); err != nil {
			t.Errorf("%s, and nothing becomes exclusive: %v", name, err)
		}
	}
}

// Changed settings do not make it a different service or device.
func TestMovedResourceIsDetectedDespiteChanges(t *testing.T) {
	read := func(a, b string) config.Cluster {
		text := "name = \"lab\"\n"
		for group, resource := range map[string]string{"a": a, "b": b} {
			text += fmt.Sprintf("[[group]]\nname = %q\nresource = [{ name = \"job\", type = \"process\", "+
				"command = [\"/bin/%[1]s\"] }, %s]\n", group, resource)
		}
		c, err := config.ParseCluster("c", []byte(text), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	agent := func(name, kind, params string) string {
		return fmt.Sprintf(`{ name = %q, type = "ocf", agent = "heartbeat:%s", params = { %s } }`, name, kind, params)
	}
	const exchange = "a device, in exchange" // A device also leaves group b.
	const program = `{ name = "app", type = "process", command = ["/bin/app", "%s"] }`
	one, two := agent("fs", "Filesystem", `device = "/dev/1"`), agent("fs", "Filesystem", `device = "/dev/2"`)
	for name, c := range map[string]struct {
		old, next config.Cluster
		refused   bool
	}{
		"a device": {read(one, two), read("", strings.Replace(one, " } }", `, options = "ro" } }`, 1)), true},
		exchange: {read(one, two), read(strings.Replace(two, " } }", `, options = "ro" } }`, 1),
			strings.Replace(one, " } }", `, options = "ro" } }`, 1)), true},
		"an agent, whose name stays behind": {read(agent("db", "pgsql", ""), ""),
			read(agent("db", "pgsql", `pgport = "2"`), agent("db", "pgsql", `pgport = "1"`)), true},
		"an agent, whose group gets another one": {read(agent("db", "pgsql", ""), ""),
			read(agent("other", "pgsql", `pgport = "2"`), agent("db", "pgsql", `pgport = "1"`)), true},
		"two that change where they are": {read(fmt.Sprintf(program, "-a"), fmt.Sprintf(program, "-b")),
			read(fmt.Sprintf(program, "-c"), fmt.Sprintf(program, "-d")), false},
		"an agent":        {read(agent("db", "pgsql", ""), ""), read("", agent("pg", "pgsql", `pgport = "1"`)), true},
		"a program":       {read(fmt.Sprintf(program, "-a"), ""), read("", fmt.Sprintf(program, "-b")), true},
		"another service": {read(agent("db", "pgsql", ""), ""), read("", agent("web", "apache", "")), false},
		"one that stays":  {read(one, two), read("", two), false},
	} {
		// On a single node, the new resource would adopt the one that is about to stop.
		for _, from := range []string{"n1", "n2", ""} {
			st := cluster.State{Groups: map[string]cluster.GroupState{"a": {Owner: from}, "b": {Owner: "n2"}}}
			if _, err := checkMovedResources(st, c.old, c.next); (err != nil) != (c.refused &&
				(from != "" || name == exchange)) {
				t.Errorf("%s, from %q: %v", name, from, err)
			}
		}
	}
}
