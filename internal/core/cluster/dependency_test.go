package cluster_test

import (
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
)

func TestDependency(t *testing.T) {
	online := func(name string) bool { return name == "a" || name == "b" }
	leaf := func(n string) cluster.Dependency { return cluster.Dependency{Name: n} }
	for name, c := range map[string]struct {
		e    *cluster.Dependency
		want bool
	}{
		"nothing": {nil, true},
		"a":       {&cluster.Dependency{Name: "a"}, true},
		"c":       {&cluster.Dependency{Name: "c"}, false},
		"a and b": {&cluster.Dependency{All: []cluster.Dependency{leaf("a"), leaf("b")}}, true},
		"a and c": {&cluster.Dependency{All: []cluster.Dependency{leaf("a"), leaf("c")}}, false},
		"c or b":  {&cluster.Dependency{Any: []cluster.Dependency{leaf("c"), leaf("b")}}, true},
		"c or d":  {&cluster.Dependency{Any: []cluster.Dependency{leaf("c"), leaf("d")}}, false},
		"a and (c or b)": {&cluster.Dependency{All: []cluster.Dependency{leaf("a"),
			{Any: []cluster.Dependency{leaf("c"), leaf("b")}}}}, true},
	} {
		if got := c.e.IsSatisfied(online); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
		if c.e.Mentions("zz") || c.e != nil && !c.e.Mentions(strings.Trim(strings.Fields(name)[0], "()")) {
			t.Errorf("%s: mentions the wrong names", name)
		}
	}
}
