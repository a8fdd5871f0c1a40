package apply

import (
	"errors"
	"slices"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"

	"github.com/google/go-cmp/cmp"
)

// A unit that no possible owner has is an error, and a unit that only some have is a warning. Nodes that did
// not respond do not count.
func TestUnitMustBeInstalled(t *testing.T) {
	next, err := config.ParseCluster("x.toml", []byte("name = \"lab\"\n[[group]]\nname = \"web\"\n[[group.resource]]\n"+
		"name = \"s\"\ntype = \"systemd\"\nunit = \"tomcat01\"\n"), config.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	without := preflightResponse{MissingUnits: map[string]string{"tomcat01.service": "tomcat10.service"}}
	onlyB := map[string]config.MissingUnit{"tomcat01.service": {Nodes: []string{"b"}, Nearest: "tomcat10.service"}}
	member := cluster.NodeState{Role: cluster.RoleMember}
	st := cluster.State{Nodes: map[string]cluster.NodeState{"a": member, "b": member}}
	for name, c := range map[string]struct {
		responses map[string]preflightResponse
		absent    map[string]config.MissingUnit
		warn      []string
	}{
		"no node has it": {map[string]preflightResponse{"a": without, "b": without},
			map[string]config.MissingUnit{"tomcat01.service": {Nodes: []string{"a", "b"},
				Nearest: "tomcat10.service"}}, nil},
		"one has it": {map[string]preflightResponse{"a": {}, "b": without}, nil,
			[]string{"group web cannot run on all of its possible owners: unit tomcat01.service is not installed on b"}},
		"one did not answer":  {map[string]preflightResponse{"b": without}, onlyB, nil},
		"one systemd is slow": {map[string]preflightResponse{"a": {TimedOut: true}, "b": without}, onlyB, nil},
		"both have it":        {map[string]preflightResponse{"a": {}, "b": {}}, nil, nil},
	} {
		owners, err := respondingOwners(st, next, unitsOf(next), c.responses)
		if err != nil {
			t.Fatal(err)
		}
		absent, warn := findMissingUnits(next, owners, c.responses)
		if len(absent) != len(c.absent) || c.absent != nil && !cmp.Equal(absent, c.absent) || !cmp.Equal(warn, c.warn) {
			t.Errorf("%s: %v, %q", name, absent, warn)
		}
	}
	late := map[string]preflightResponse{"a": {TimedOut: true}}
	if _, err := respondingOwners(st, next, unitsOf(next), late); err != nil {
		t.Errorf("a new group is refused: %v", err)
	}
	st.Groups = map[string]cluster.GroupState{"web": {Owner: "a"}}
	if _, err := respondingOwners(st, next, unitsOf(next), late); err == nil {
		t.Error("a group that serves gets a unit that nobody has looked for")
	}
}

func TestWarnUnusablePrograms(t *testing.T) {
	resource := func(name, more string) string {
		return "[[group.resource]]\nname = \"" + name + "\"\ntype = \"process\"\ncommand = [\"/opt/" + name + "\"]\n" + more
	}
	next, err := config.ParseCluster("x.toml", []byte("name = \"lab\"\n[[group]]\nname = \"web\"\n"+resource("job", "")+
		resource("mounted", "depends_on = \"job\"\n")), config.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	responses := map[string]preflightResponse{"a": {},
		"b": {ProgramErrors: map[string]string{"/opt/job": "program /opt/job does not exist"}}}
	got := warnUnusablePrograms(next, map[string][]string{"web": {"a", "b"}}, responses)
	want := []string{"group web cannot run on b: program /opt/job does not exist"}
	if !cmp.Equal(got, want) || !cmp.Equal(programsOf(next), []string{"/opt/job"}) {
		t.Errorf("%q, asked for %q", got, programsOf(next))
	}
}

func TestUnmanageableUnitIsRefused(t *testing.T) {
	owners, hollow := map[string][]string{"db": {"a", "b"}},
		preflightResponse{UnitErrors: []string{"postgresql.service only stands"}}
	if err := checkUnitsManageable(owners, map[string]preflightResponse{"c": hollow}); err != nil {
		t.Errorf("on a node that cannot own it: %v", err)
	}
	refusal, _ := errors.AsType[*api.Error](checkUnitsManageable(owners,
		map[string]preflightResponse{"a": hollow, "b": hollow}))
	if refusal == nil || !slices.Equal(refusal.Details, hollow.UnitErrors) {
		t.Errorf("got %+v", refusal)
	}
}

func TestOnlyAServiceCanBeExclusive(t *testing.T) {
	for keys, refused := range map[string]bool{`"job"`: false, `"job.timer"`: true, `"job.socket"`: true,
		`"data.mount"`: true, "'job.timer'\nexclusive = false": false} {
		next, err := config.ParseCluster("x.toml", []byte("name = 'lab'\n[[group]]\nname = 'web'\n"+
			"[[group.resource]]\nname = 's'\ntype = 'systemd'\nunit = "+keys), config.Environment{})
		if err != nil {
			t.Fatal(err)
		}
		if err := checkExclusiveUnits(next); (err != nil) != refused {
			t.Errorf("%s: %v", keys, err)
		}
	}
}

func TestEveryNodeUnitMustNotPullInOwnerUnit(t *testing.T) {
	next, err := config.ParseCluster("x.toml", []byte("name = 'lab'\n[[group]]\nname = 'web'\n"+
		"[[group.resource]]\nname = 's'\ntype = 'tomcat'\nunit = 'tomcat10'"), config.Environment{})
	if err != nil {
		t.Fatal(err)
	}
	for unit, refused := range map[string]bool{"tomcat10.service": true, "sysinit.target": false} {
		responses := map[string]preflightResponse{"a": {UnitDependencies: map[string][]string{"apache2.service": {unit}}}}
		if err := checkUnitDependencies(next, map[string][]string{"web": {"a"}}, responses); (err != nil) != refused {
			t.Errorf("%s: %v", unit, err)
		}
	}
}

func TestFindUnitAliases(t *testing.T) {
	name := func(unit string) string {
		if unit == "httpd.service" {
			return "apache2.service"
		}
		return unit
	}
	if got := findUnitAliases([]string{"httpd.service", "a.service", "a.service"}, name); got != nil {
		t.Errorf("an alias alone, and a shared unit: %q", got)
	}
	want := []string{"apache2.service and httpd.service are names of the same unit. Use the name apache2.service, in " +
		"only one resource"}
	if got := findUnitAliases([]string{"apache2.service", "httpd.service"}, name); !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}
