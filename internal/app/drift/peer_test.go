package drift

import (
	"context"
	"errors"
	"strings"
	"testing"
)

// fixedPeer gives every request for the inventory the same response.
type fixedPeer struct {
	Cluster
	response Response
}

func (p fixedPeer) QueryFiles(_ context.Context, _ string, req Request) (Response, error) {
	if !req.WantsInventory { // as version 2.2 responds
		return Response{Error: "Version 2.0 on the other member must be upgraded to version 2.1 first"}, nil
	}
	return p.response, nil
}

// Neither side may conclude that the other side lacks its files, because require_match would then prevent a failover.
func TestUnsupportedPeerIsRefused(t *testing.T) {
	const cause = "runs a version of had before 2.3"
	owner, standby := newPair(t, testFiles)
	got := owner.detector.HandleRequest(t.Context(), "n2", Request{Group: "idm", Version: InventoryVersion - 1})
	if got.Inventory != nil || !strings.Contains(got.Error, "n2 "+cause) {
		t.Errorf("a requester with a lower version gets %+v", got)
	}
	if err := standby.detector.CheckPeer(t.Context(), "idm", "n1"); err != nil {
		t.Errorf("a deployment with a current member is refused: %v", err)
	}

	for name, response := range map[string]Response{"no inventory": {}, "no version": {Inventory: &Inventory{ConfigVersion: 1}},
		"lower version": {Inventory: &Inventory{Version: InventoryVersion - 1, ConfigVersion: 1}}} {
		standby.detector.cfg.Cluster = fixedPeer{standby, response}
		got := standby.detector.Scan(t.Context()).Differences
		if len(got) != 1 || got[0].Kind != NotCompared || got[0].Required || !strings.Contains(got[0].Why, "n1 "+cause) {
			t.Errorf("%s: the comparison finds %+v", name, got)
		}
		if _, isRefused := errors.AsType[UnsupportedPeerError](standby.detector.CheckPeer(t.Context(), "idm", "n1")); !isRefused {
			t.Errorf("%s: a deployment is not refused", name)
		}
	}
}
