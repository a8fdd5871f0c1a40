package config

import (
	"testing"

	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
)

// A state written before lease_enforcement existed has no layer.
func TestAppliedLayerDefaultsToAddress(t *testing.T) {
	c, err := ParseApplied(cluster.State{ConfigText: "name = \"lab\"\n"})
	if err != nil || c.Timing.Layer != lease.Address {
		t.Errorf("%s, %v", c.Timing.Layer, err)
	}
}

func TestReceiversAreReadFromAConfigurationOfALaterVersion(t *testing.T) {
	st := cluster.State{ConfigText: `name = "lab"
future = 1
notify = [{ name = "new", type = "pigeon" }, { name = "ops", type = "webhook", url = "https://example.org/" }]
`}
	if got := AppliedReceivers(st); len(got) != 1 || got[0].Name != "ops" {
		t.Errorf("%+v", got)
	}
}
