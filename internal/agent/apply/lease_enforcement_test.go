package apply

import (
	"errors"
	"strings"
	"testing"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

func TestResolveLayer(t *testing.T) {
	yes := func(name string) filterSupport { return filterSupport{name: name, responds: true, hasFilter: true} }
	no := func(name string) filterSupport {
		return filterSupport{name: name, responds: true, noFilterReason: "no nf_tables"}
	}
	windows := func(name string) filterSupport {
		return filterSupport{name: name, responds: true, hasOwnLease: true, noFilterReason: "Windows"}
	}
	silent := func(name string) filterSupport { return filterSupport{name: name, noFilterReason: "no word"} }
	for name, c := range map[string]struct {
		key     config.LeaseEnforcement
		before  lease.Layer
		members []filterSupport
		want    lease.Layer
		say     string // text of the result or of the refusal
		warns   int
	}{
		"auto, all carry it": {"auto", lease.Address, []filterSupport{yes("a"), yes("b")}, lease.Filter,
			"Split-brain protection: nftables", 0},
		"auto, one does not": {"auto", lease.Address, []filterSupport{yes("a"), no("b")}, lease.Address,
			"address lifetime, because node b does not support the nftables filter: no nf_tables", 0},
		"auto, one does not any more": {"auto", lease.Filter, []filterSupport{yes("a"), no("b")}, lease.Address,
			"because node b does not support the nftables filter: no nf_tables", 0},
		"auto, one is silent": {"auto", lease.Address, []filterSupport{silent("a"), yes("b")}, lease.Address,
			"because node a is unreachable", 0},
		"auto, one is silent and the filter is there": {"auto", lease.Filter, []filterSupport{silent("a"), yes("b")},
			lease.Filter,
			"Split-brain protection: nftables", 0},
		"auto, who responds explains it better": {"auto", lease.Address, []filterSupport{silent("a"), no("b"), yes("c")},
			lease.Address, "because node b does not support the nftables filter: no nf_tables", 0},
		"auto, and nobody is there": {"auto", lease.Address, nil, lease.Filter, "Split-brain protection: nftables", 0},
		"address, all carry the filter": {"address", lease.Filter, []filterSupport{yes("a")}, lease.Address,
			"Split-brain protection: address lifetime", 0},
		"gate, all carry it": {"gate", lease.Address, []filterSupport{yes("a")}, lease.Filter, "Split-brain protection: nftables", 0},
		"auto, a Windows node is slower on its own": {"auto", lease.Address, []filterSupport{yes("a"), windows("b")},
			lease.Filter,
			"Split-brain protection: nftables", 0},
		"auto, only Windows nodes": {"auto", lease.Filter, []filterSupport{windows("a"), windows("b")}, lease.Address,
			"because no node supports the nftables filter", 0},
		"gate, and a Windows node": {"gate", lease.Address, []filterSupport{yes("a"), windows("b")}, lease.Filter,
			"Split-brain protection: nftables", 0},
		"gate, one cannot": {"gate", lease.Filter, []filterSupport{yes("a"), no("b")}, "",
			"which node b does not support: no nf_tables", 0},
		"gate, one is silent": {"gate", lease.Address, []filterSupport{yes("a"), silent("b")}, lease.Filter,
			"Split-brain protection: nftables", 1},
		"gate, one is silent and one cannot": {"gate", lease.Address, []filterSupport{silent("a"), no("b")}, "",
			"node b does not support", 0},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := resolveLayer(c.key, c.before, c.members)
			if refusal, ok := errors.AsType[*api.Error](err); ok {
				if c.want != "" || !strings.Contains(refusal.Message, c.say) || refusal.Hint == "" {
					t.Errorf("refused: %+v", refusal)
				}
				return
			}
			if r.layer != c.want || !strings.HasSuffix(r.describe(), c.say) || len(r.warnings) != c.warns {
				t.Errorf("got %s, %q, %q", r.layer, r.describe(), r.warnings)
			}
		})
	}
}

func TestFilterSupportIsUnknownBeforeFirstReport(t *testing.T) {
	type says = cluster.Abilities
	for name, c := range map[string]struct {
		heard    bool
		says     says
		responds bool
	}{
		"silent":                   {false, says{{Name: cluster.AbilityFilter}}, false},
		"it begins":                {true, says{}, false},
		"it supports the filter":   {true, says{{Name: cluster.AbilityFilter}}, true},
		"it does not, and says so": {true, says{{Name: cluster.AbilityFilter, Error: "no nf_tables"}}, true},
	} {
		if got := filterSupportFromReport("a", c.heard, cluster.Report{Abilities: c.says}); got.responds != c.responds {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
