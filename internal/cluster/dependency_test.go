package cluster_test

import (
	"strings"
	"testing"

	"hacluster/internal/cluster"
)

func TestExpr(t *testing.T) {
	online := func(name string) bool { return name == "a" || name == "b" }
	leaf := func(n string) cluster.Expr { return cluster.Expr{Name: n} }
	for name, c := range map[string]struct {
		e    *cluster.Expr
		want bool
	}{
		"nothing": {nil, true},
		"a":       {&cluster.Expr{Name: "a"}, true},
		"c":       {&cluster.Expr{Name: "c"}, false},
		"a and b": {&cluster.Expr{All: []cluster.Expr{leaf("a"), leaf("b")}}, true},
		"a and c": {&cluster.Expr{All: []cluster.Expr{leaf("a"), leaf("c")}}, false},
		"c or b":  {&cluster.Expr{Any: []cluster.Expr{leaf("c"), leaf("b")}}, true},
		"c or d":  {&cluster.Expr{Any: []cluster.Expr{leaf("c"), leaf("d")}}, false},
		"a and (c or b)": {&cluster.Expr{All: []cluster.Expr{leaf("a"),
			{Any: []cluster.Expr{leaf("c"), leaf("b")}}}}, true},
	} {
		if got := c.e.Satisfied(online); got != c.want {
			t.Errorf("%s: got %v", name, got)
		}
		if c.e.Mentions("zz") || c.e != nil && !c.e.Mentions(strings.Trim(strings.Fields(name)[0], "()")) {
			t.Errorf("%s: mentions the wrong names", name)
		}
	}
}
