//go:build release

package config

import (
	"os"
	"testing"

	"hacluster/internal/guard/fence"
)

// The parameters in the example must be known to the real fence agents.
func TestFencingExampleMatchesRealAgents(t *testing.T) {
	c := loadFile(t, "../../examples/fencing/cluster.toml")
	for _, d := range c.Fences {
		if _, err := os.Stat("/usr/sbin/" + d.Agent); err != nil {
			t.Skip("needs fence-agents")
		}
	}
	if _, err := fence.Load(t.Context(), c.Fences, fence.Options{Self: "witness"}); err != nil {
		t.Error(err)
	}
	for _, node := range c.Nodes {
		if levels := fence.Plan(c.Fences, node); len(levels) != 2 || len(levels[0].Devices) != 1 ||
			len(levels[1].Devices) != 2 {
			t.Errorf("%s: %+v", node, levels)
		}
	}
}
