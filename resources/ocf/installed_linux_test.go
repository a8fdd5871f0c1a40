//go:build release

package ocf

import (
	"slices"
	"testing"
)

// The metadata of every installed agent can be parsed, and its defaults pass validation.
func TestInstalledAgentsHaveValidMetadata(t *testing.T) {
	names := Names()
	if len(names) == 0 {
		t.Skip("needs resource-agents")
	}
	if !slices.Contains(names, "heartbeat:Dummy") {
		t.Errorf("got %q", names)
	}
	for _, name := range names {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			m, err := Load(t.Context(), name)
			if err != nil {
				t.Fatal(err)
			}
			for _, p := range m.Parameters {
				if why := p.Check(p.Default); p.Default != "" && why != "" {
					t.Errorf("%s: %s", p.Name, why)
				}
			}
			if m.Timeout("start") == 0 || m.Timeout("stop") == 0 || m.Timeout("monitor") == 0 || m.Summary == "" {
				t.Errorf("no timeout or summary: %+v", m.Actions)
			}
		})
	}
	t.Logf("%d agents", len(names))
}
