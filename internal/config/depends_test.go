package config

import (
	"fmt"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/internal/core/cluster"
)

func TestVIPDoesNotDependOnSideResource(t *testing.T) {
	const text = `name = "c"
[[group]]
name = "web"
resource = [{ name = "vip", type = "address", address = "10.0.0.5/24" },
  { name = "logs", type = "systemd", unit = "logs.service", restart_action = "none" },
  { name = "tomcat", type = "systemd", unit = "tomcat.service", %s }]`
	for keys, want := range map[string]string{`restart_action = "restart"`: "tomcat, side true",
		`restart_action = "none"`: "logs and tomcat, side false", `depends_on = "logs"`: "refused"} {
		c, err := ParseCluster("cluster.toml", fmt.Appendf(nil, text, keys), Environment{})
		if err != nil {
			if want != "refused" || !strings.Contains(err.Error(), "other resources depend on \"logs\"") {
				t.Errorf("%s: %v", keys, err)
			}
			continue
		}
		g := c.Policy().Groups[0]
		vip, _ := g.Resource("vip")
		logs, _ := g.Resource("logs")
		if got := fmt.Sprintf("%s, side %t", formatExpr(vip.DependsOn), g.IsOptional(logs)); got != want {
			t.Errorf("%s: %s, want %s", keys, got, want)
		}
	}
}

func leaf(name string) cluster.Dependency { return cluster.Dependency{Name: name} }

func TestParseExprPrecedence(t *testing.T) {
	a, b, c := leaf("a"), leaf("b"), leaf("c")
	for text, want := range map[string]*cluster.Dependency{
		"":                    nil,
		"  ":                  nil,
		"a":                   &a,
		"((a))":               &a,
		"a and b":             {All: []cluster.Dependency{a, b}},
		"a or b or c":         {Any: []cluster.Dependency{a, b, c}},
		"a and b or c":        {Any: []cluster.Dependency{{All: []cluster.Dependency{a, b}}, c}},
		"a and(b or c)":       {All: []cluster.Dependency{a, {Any: []cluster.Dependency{b, c}}}},
		"a or b and c":        {Any: []cluster.Dependency{a, {All: []cluster.Dependency{b, c}}}},
		"(a or b) and\tc":     {All: []cluster.Dependency{{Any: []cluster.Dependency{a, b}}, c}},
		"a and (b and c)":     {All: []cluster.Dependency{a, {All: []cluster.Dependency{b, c}}}},
		"(a or b) or (c)":     {Any: []cluster.Dependency{{Any: []cluster.Dependency{a, b}}, c}},
		" ( a and b ) or(c) ": {Any: []cluster.Dependency{{All: []cluster.Dependency{a, b}}, c}},
	} {
		got, err := parseExpr(text)
		if err != nil {
			t.Errorf("%q: %v", text, err)
		} else if d := cmp.Diff(want, got); d != "" {
			t.Errorf("%q (-want +got):\n%s", text, d)
		}
	}
}

func TestParseExprErrors(t *testing.T) {
	for text, want := range map[string]string{
		"a and":                    "a resource name is missing at the end",
		"or a":                     `but found "or"`,
		"a b":                      `unexpected "b"`,
		"(a":                       "a closing parenthesis is missing",
		"a)":                       `unexpected ")"`,
		"a && b":                   `unexpected "&&"`,
		"A":                        "not a valid resource name",
		strings.Repeat("(", 1000):  "parentheses are nested",
		"a and ":                   "missing at the end",
		"a and not b":              `unexpected "b"`,
		strings.Repeat("(", 51):    "parentheses are nested",
		"a and \x00":               "not a valid resource name",
		"a\u00a0b or \u2003and a-": "",
	} {
		if e, err := parseExpr(text); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%q: got %v, %v, want %q", text, e, err, want)
		}
	}
}

func FuzzDependsOn(f *testing.F) {
	for _, seed := range []string{"", "a", "a and b or (c and d)", "((a)", "a or", ")(", "and", "(a or b) or c",
		"a and (b and c)"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		e, err := parseExpr(text)
		if err != nil {
			if strings.ContainsAny(err.Error(), "\n\r") {
				t.Errorf("more than one line: %q", err)
			}
			return
		}
		again, err := parseExpr(formatExpr(e))
		if err != nil {
			t.Fatalf("%q -> %q: %v", text, formatExpr(e), err)
		}
		if d := cmp.Diff(e, again); d != "" {
			t.Errorf("%q -> %q:\n%s", text, formatExpr(e), d)
		}
	})
}
