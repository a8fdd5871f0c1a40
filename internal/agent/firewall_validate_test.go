package agent

import (
	"testing"

	"hacluster/internal/agent/outside"
	"hacluster/internal/core/cluster"
)

func TestFindFilteredPorts(t *testing.T) {
	st := cluster.State{Groups: map[string]cluster.GroupState{"web": {Owner: "a"}}}
	open, filtered, stopped := outside.PortTrial{IsOpen: true}, outside.PortTrial{IsFiltered: true}, outside.PortTrial{}
	at := func(node string, trial outside.PortTrial) []outside.PortTrial {
		trial.Group, trial.Node, trial.Port = "web", node, 8080
		return []outside.PortTrial{trial}
	}
	for name, c := range map[string]struct {
		onOwner, onStandby []outside.PortTrial
		want               int
	}{
		"only the standby filters":      {at("a", open), at("b", filtered), 1},
		"the standby is stopped":        {at("a", open), at("b", stopped), 0},
		"both shut out the other nodes": {at("a", filtered), at("b", filtered), 0},
		"only the owner filters":        {at("a", filtered), at("b", open), 0},
		"the standby runs Windows":      {nil, at("b", filtered), 0},
	} {
		found := findFilteredPorts(st, map[string][]outside.PortTrial{"a": c.onStandby, "b": c.onOwner})
		if len(found) != c.want || c.want > 0 && found[0].Subject != "b" {
			t.Errorf("%s: got %+v", name, found)
		}
	}
}
