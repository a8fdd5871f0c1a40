package config

import (
	"fmt"
	"reflect"
	"testing"

	"hacluster/internal/core/cluster"
)

func TestRemovalStopsResourceButRenameDoesNot(t *testing.T) {
	const old = `name = "idm"
[[group]]
name = "idm"
standby = "hot"
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "tomcat10"
run_on = "every-node"
[[group.resource]]
name = "cron"
type = "systemd"
unit = "idm-cron"
`
	got := RequiredRestarts(mustParse(t, old), mustParse(t, `name = "idm"
[[group]]
name = "idm"
standby = "hot"
[[group.resource]]
name = "tomcat10"
type = "systemd"
unit = "tomcat10"
run_on = "every-node"
`))
	want := []cluster.Restart{{Group: "idm", Resource: "cron", RunOn: cluster.RunOnOwner, Removed: true}}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// A resource can continue under another name in any group, but has at most one successor.
func TestSuccessors(t *testing.T) {
	cluster := func(units ...string) (c Cluster) { // The arguments are triples of group, resource and unit.
		for ; len(units) > 0; units = units[3:] {
			if n := len(c.Groups); n == 0 || c.Groups[n-1].Name != units[0] {
				c.Groups = append(c.Groups, Group{GroupPolicy: cluster.GroupPolicy{Name: units[0]}})
			}
			g, r := &c.Groups[len(c.Groups)-1], Resource{}
			r.Name, r.Spec.Unit = units[1], units[2]
			g.Resources = append(g.Resources, r)
		}
		return c
	}
	for name, c := range map[string]struct {
		old, new Cluster
		want     map[ResourceID]ResourceID
	}{
		"nothing changed": {cluster("a", "x", "1"), cluster("a", "x", "1"), map[ResourceID]ResourceID{}},
		"another name":    {cluster("a", "x", "1"), cluster("a", "y", "1"), map[ResourceID]ResourceID{{"a", "x"}: {"a", "y"}}},
		"another thing":   {cluster("a", "x", "1"), cluster("a", "y", "2"), map[ResourceID]ResourceID{}},
		"another group":   {cluster("a", "x", "1"), cluster("b", "x", "1"), map[ResourceID]ResourceID{{"a", "x"}: {"b", "x"}}},
		"into a group": {cluster("a", "x", "1", "b", "y", "2"), cluster("b", "y", "2", "b", "x", "1"),
			map[ResourceID]ResourceID{{"a", "x"}: {"b", "x"}}},
		"names are swapped": {cluster("a", "x", "1", "a", "y", "2"), cluster("a", "x", "2", "a", "y", "1"),
			map[ResourceID]ResourceID{{"a", "x"}: {"a", "y"}, {"a", "y"}: {"a", "x"}}},
		"one of two": {cluster("a", "x", "1", "a", "y", "1"), cluster("a", "z", "1"),
			map[ResourceID]ResourceID{{"a", "x"}: {"a", "z"}}},
	} {
		if got := Successors(c.old, c.new); !reflect.DeepEqual(got, c.want) {
			t.Errorf("%s: %v, want %v", name, got, c.want)
		}
	}
}

// The group that runs the unit does not wait for a group that shares it, so the latter cannot restart on its
// standby first.
func TestChangedSharedUnitRestartsOnOwner(t *testing.T) {
	file := func(unit string) Cluster {
		text := `name = "idm"`
		for _, g := range [][2]string{{"web", "systemd"}, {"shop", "shared"}} {
			text += fmt.Sprintf(`
[[group]]
name = %q
standby = "hot"
resource = [{ name = "httpd", type = %q, unit = %q, run_on = "every-node" }]`, g[0], g[1], unit)
		}
		return mustParse(t, text)
	}
	want := []cluster.Restart{{Group: "web", Resource: "httpd", RunOn: cluster.RunOnEveryNode},
		{Group: "shop", Resource: "httpd", RunOn: cluster.RunOnOwner}}
	if got := RequiredRestarts(file("apache2"), file("httpd")); !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

// Without a restart, the PID file of one process would overwrite that of the other.
func TestProcessesThatExchangeTheirNamesAreRestarted(t *testing.T) {
	text := func(first, second string) string {
		return fmt.Sprintf(`name = "idm"
[[group]]
name = "idm"
resource = [{ name = %q, type = "process", command = ["/bin/a"] },
  { name = %q, type = "process", command = ["/bin/b"] }]
`, first, second)
	}
	if got := Successors(mustParse(t, text("x", "y")), mustParse(t, text("y", "x"))); len(got) != 0 {
		t.Errorf("they go on as %v", got)
	}
}
