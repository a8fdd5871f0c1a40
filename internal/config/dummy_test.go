package config

import (
	"context"
	"slices"
	"strings"
	"testing"

	"hacluster/health"
	"hacluster/internal/schema"
	"hacluster/resources"
)

// TestANewTypeIsOneValue: what CONTRIBUTING.md says of a new type of resource or probe is all that it takes. Its keys
// are known, and refused elsewhere; a change is shown; the probe asks.
func TestANewTypeIsOneValue(t *testing.T) {
	services, probes := resources.Types, health.Types
	t.Cleanup(func() { resources.Types, health.Types = services, probes })
	resources.Types = append(slices.Clone(services), resources.Type{Kind: "dummy", Keys: []string{"command"},
		Parse: func(t *schema.Table, s *resources.Spec) { s.Command = schema.RequiredCommand(t, "command") }})
	health.Types = append(slices.Clone(probes), health.Type{Kind: "dummy", Keys: []string{"host"}, Level: health.IsAlive,
		Fall: 5, Rise: 1,
		Parse: func(t *schema.Table, s *health.Spec, _ string) { s.Host = schema.Host(t, "host", "localhost") },
		NewCheck: func(s health.Spec, _ health.UnitStateFunc) health.CheckFunc {
			return func(context.Context) health.Observation {
				return health.Observation{Outcome: health.Pass, Detail: s.Host}
			}
		}})
	text := func(more string) string {
		return `
name = "lab"
[[group]]
name = "web"
[[group.resource]]
name = "app"
type = "dummy"
command = ["/bin/app"]
` + more + `
[[group.resource.probe]]
type = "dummy"
host = "gateway"
`
	}
	c := mustParse(t, text(""))
	r := c.Groups[0].Resources[0]
	if r.Spec.Kind != "dummy" || len(r.Spec.Command) != 1 || r.Probes[0].Fall != 5 || r.Probes[0].Host != "gateway" {
		t.Errorf("%+v", r)
	}
	_, err := ParseCluster("x.toml", []byte(text(`unit = "a.service"`)), Environment{})
	if err == nil || !strings.Contains(err.Error(), "and this resource is of type dummy") {
		t.Errorf("a key of another type: %v", err)
	}
	changed := mustParse(t, strings.Replace(text(""), "/bin/app", "/bin/other", 1))
	if lines := Diff(c, changed); len(lines) != 1 || !strings.Contains(lines[0], "command /bin/app -> /bin/other") ||
		!NeedsRestart(r, changed.Groups[0].Resources[0]) {
		t.Errorf("the diff says %q", lines)
	}
	if got := health.NewProbe(r.Probes[0], nil).Check(t.Context()); got.Outcome != health.Pass || got.Detail != "gateway" {
		t.Errorf("it answers %+v", got)
	}
}
