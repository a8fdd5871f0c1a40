package config

import (
	"context"
	"slices"
	"strings"
	"testing"

	"hacluster/health"
	"hacluster/internal/base/schema"
	"hacluster/resources"
)

// Registering a resource type or probe type must be enough for its keys to be parsed, compared and used.
func TestNewTypeNeedsOnlyRegistration(t *testing.T) {
	services, probes := resources.Types, health.Types
	t.Cleanup(func() { resources.Types, health.Types = services, probes })
	resources.Types = append(slices.Clone(services), resources.Type{Kind: "dummy",
		Keys:  []schema.Key{{Name: "command", Type: schema.Command}},
		Parse: func(t *schema.Table, s *resources.Spec) { s.Command = t.RequiredCommand("command") }})
	health.Types = append(slices.Clone(probes), health.Type{Kind: "dummy",
		Keys:  []schema.Key{{Name: "greeting", Type: schema.String}},
		Level: health.IsAlive, Fall: 5, Rise: 1,
		Parse: func(t *schema.Table, s *health.Spec, _ string) {
			s.Options = map[string]string{"greeting": t.Str("greeting", "")}
		},
		NewCheck: func(s health.Spec, _ health.UnitStateFunc) health.CheckFunc {
			return func(context.Context) health.Observation {
				return health.Observation{Outcome: health.Pass, Detail: s.Options["greeting"]}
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
greeting = "hello"
`
	}
	c := mustParse(t, text(""))
	r := c.Groups[0].Resources[0]
	if r.Spec.Kind != "dummy" || len(r.Spec.Command) != 1 || r.Probes[0].Fall != 5 || r.Probes[0].Options["greeting"] != "hello" {
		t.Errorf("%+v", r)
	}
	_, err := ParseCluster("x.toml", []byte(text(`unit = "a.service"`)), Environment{})
	if err == nil || !strings.Contains(err.Error(), "but this resource has type dummy") {
		t.Errorf("a key of another type: %v", err)
	}
	if err := compileSchema(t, ClusterJSONSchema).Validate(decodeTOML(t, []byte(text("")))); err != nil {
		t.Errorf("the JSON Schema rejects the new types: %v", err)
	}
	changed := mustParse(t, strings.Replace(text(""), "/bin/app", "/bin/other", 1))
	if lines := Diff(c, changed); len(lines) != 1 || !strings.Contains(lines[0], "command /bin/app -> /bin/other") ||
		!NeedsRestart(r, changed.Groups[0].Resources[0]) {
		t.Errorf("the diff says %q", lines)
	}
	changed = mustParse(t, strings.Replace(text(""), "hello", "bye", 1))
	if lines := Diff(c, changed); len(lines) != 1 || !strings.Contains(lines[0], "greeting hello -> bye") {
		t.Errorf("the diff says %q", lines)
	}
	if changed.Groups[0].Resources[0].Probes[0].Fingerprint() == r.Probes[0].Fingerprint() {
		t.Error("the fingerprint ignores the new key")
	}
	if got := health.NewProbe(r.Probes[0], nil).Check(t.Context()); got.Outcome != health.Pass || got.Detail != "hello" {
		t.Errorf("it answers %+v", got)
	}
}
