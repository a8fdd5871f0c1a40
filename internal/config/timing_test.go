package config

import (
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"hacluster/internal/core/lease"
)

const oneGroup = `[[group]]
name = "web"
[[group.resource]]
name = "vip"
type = "address"
address = "198.18.0.9/24"
`

func TestLeaseEnforcementSelectsLayer(t *testing.T) {
	for name, c := range map[string]struct {
		keys  string
		known lease.Layer
		want  lease.Layer
	}{
		"auto, nothing known":                   {"", "", lease.Address},
		"auto, the nodes carry the filter":      {"", lease.Filter, lease.Filter},
		"auto, they do not":                     {`lease_enforcement = "auto"`, lease.Address, lease.Address},
		"auto, a word of a newer agent":         {"", "clock", lease.Address},
		"standard, the nodes carry the filter":  {`timing = "standard"`, lease.Filter, lease.Filter},
		"standard, and the filter is asked for": {"timing = \"standard\"\nlease_enforcement = \"gate\"", lease.Address, lease.Filter},
		"the filter, whatever is known":         {`lease_enforcement = "gate"`, lease.Address, lease.Filter},
		"the filter, nothing known":             {`lease_enforcement = "gate"`, "", lease.Filter},
		"the lifetime, and all had the filter":  {`lease_enforcement = "address"`, lease.Filter, lease.Address},
	} {
		got, err := ParseCluster("cluster.toml", []byte("name = \"idm\"\n"+c.keys+"\n"+oneGroup), Environment{LeaseEnforcement: c.known})
		if err != nil {
			t.Errorf("%s: %v", name, err)
			continue
		}
		p := got.Policy()
		if got.Timing.Layer != c.want || p.NeedsFilter != (c.want == lease.Filter) {
			t.Errorf("%s: got %s, needs the filter: %v; want %s", name, got.Timing.Layer, p.NeedsFilter, c.want)
		}
	}
}

// A file that is accepted with lease_enforcement = "auto" must be valid for whichever layer is selected later.
func TestAcceptedTimingIsValidOnEveryLayer(t *testing.T) {
	accepted := 0
	rapid.Check(t, func(t *rapid.T) {
		text := "name = \"idm\"\ntiming = \"" + string(rapid.SampledFrom(lease.Profiles).Draw(t, "profile")) +
			"\"\nlease_enforcement = \"" + string(rapid.SampledFrom(enforcementMethods).Draw(t, "lease_enforcement")) + "\"\n[timing_override]\n"
		for _, key := range []string{"heartbeat", "lease", "extended_lease", "max_lease", "suspect_after", "raft_heartbeat"} {
			if rapid.IntRange(0, 2).Draw(t, key+" overridden") == 0 {
				text += key + " = \"" + (time.Duration(rapid.IntRange(10, 1500).Draw(t, key)) * time.Millisecond).String() + "\"\n"
			}
		}
		if _, err := ParseCluster("cluster.toml", []byte(text), Environment{}); err != nil {
			return
		}
		accepted++
		for _, l := range lease.Layers {
			c, err := ParseCluster("cluster.toml", []byte(text), Environment{LeaseEnforcement: l})
			if err != nil {
				t.Fatalf("with %s: %v", l, err)
			}
			if err := c.Timing.Validate(); err != nil || !slices.Contains(c.LeaseEnforcement.Layers(), c.Timing.Layer) {
				t.Fatalf("with %s: %s, %v\n%s", l, c.Timing.Layer, err, text)
			}
		}
	})
	if accepted == 0 {
		t.Error("nothing was accepted: this test checks nothing")
	}
}
