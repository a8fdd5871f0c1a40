package apply

import (
	"errors"
	"strings"
	"testing"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/lease"
)

func TestWhichLayerOfTheKernelCountsForTheCluster(t *testing.T) {
	yes := func(name string) carrier { return carrier{name: name, responds: true, gate: true} }
	no := func(name string) carrier { return carrier{name: name, responds: true, why: "no nf_tables"} }
	windows := func(name string) carrier { return carrier{name: name, responds: true, slower: true, why: "Windows"} }
	silent := func(name string) carrier { return carrier{name: name, why: "no word"} }
	for name, c := range map[string]struct {
		key     config.KernelLease
		before  lease.Layer
		members []carrier
		want    lease.Layer
		say     string // of the resolution, or of the refusal
		warns   int
	}{
		"auto, all carry it": {"auto", lease.Address, []carrier{yes("a"), yes("b")}, lease.Filter, "kernel lease: gate", 0},
		"auto, one does not": {"auto", lease.Address, []carrier{yes("a"), no("b")}, lease.Address,
			"address lifetime, because node b: no nf_tables", 0},
		"auto, one does not any more": {"auto", lease.Filter, []carrier{yes("a"), no("b")}, lease.Address,
			"because node b: no nf_tables", 0},
		"auto, one is silent": {"auto", lease.Address, []carrier{silent("a"), yes("b")}, lease.Address,
			"because node a does not respond", 0},
		"auto, one is silent and the gate is there": {"auto", lease.Filter, []carrier{silent("a"), yes("b")}, lease.Filter,
			"kernel lease: gate", 0},
		"auto, who responds explains it better": {"auto", lease.Address, []carrier{silent("a"), no("b"), yes("c")},
			lease.Address, "because node b: no nf_tables", 0},
		"auto, and nobody is there": {"auto", lease.Address, nil, lease.Filter, "kernel lease: gate", 0},
		"address, all carry the gate": {"address", lease.Filter, []carrier{yes("a")}, lease.Address,
			"kernel lease: address lifetime", 0},
		"gate, all carry it": {"gate", lease.Address, []carrier{yes("a")}, lease.Filter, "kernel lease: gate", 0},
		"auto, a Windows node is slower on its own": {"auto", lease.Address, []carrier{yes("a"), windows("b")}, lease.Filter,
			"kernel lease: gate", 0},
		"auto, only Windows nodes": {"auto", lease.Filter, []carrier{windows("a"), windows("b")}, lease.Address,
			"because no node carries the gate", 0},
		"gate, and a Windows node": {"gate", lease.Address, []carrier{yes("a"), windows("b")}, lease.Filter,
			"kernel lease: gate", 0},
		"gate, one cannot": {"gate", lease.Filter, []carrier{yes("a"), no("b")}, "",
			"node b says that its kernel does not carry it: no nf_tables", 0},
		"gate, one is silent": {"gate", lease.Address, []carrier{yes("a"), silent("b")}, lease.Filter,
			"kernel lease: gate", 1},
		"gate, one is silent and one cannot": {"gate", lease.Address, []carrier{silent("a"), no("b")}, "", "node b says", 0},
	} {
		t.Run(name, func(t *testing.T) {
			r, err := resolveLayer(c.key, c.before, c.members)
			if refusal, ok := errors.AsType[*api.Error](err); ok {
				if c.want != "" || !strings.Contains(refusal.Message, c.say) || refusal.Hint == "" {
					t.Errorf("refused: %+v", refusal)
				}
				return
			}
			if r.layer != c.want || !strings.HasSuffix(r.say(), c.say) || len(r.warnings) != c.warns {
				t.Errorf("got %s, %q, %q", r.layer, r.say(), r.warnings)
			}
		})
	}
}

func TestANodeThatBeginsHasNotSaidWhatItsKernelSupports(t *testing.T) {
	type says = cluster.Enforcement
	for name, c := range map[string]struct {
		heard    bool
		says     says
		responds bool
	}{
		"silent":                   {false, says{HasFilter: true}, false},
		"it begins":                {true, says{}, false},
		"it supports the gate":     {true, says{HasFilter: true}, true},
		"it does not, and says so": {true, says{NoFilterReason: "no nf_tables"}, true},
	} {
		if got := carrierOf("a", c.heard, cluster.Report{Enforcement: c.says}); got.responds != c.responds {
			t.Errorf("%s: %+v", name, got)
		}
	}
}
