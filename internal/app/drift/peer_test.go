package drift

import (
	"context"
	"errors"
	"strings"
	"testing"

	"hacluster/internal/core/cluster"
)

// fixedPeer gives every request the same response.
type fixedPeer struct {
	Cluster
	response Response
}

func (p fixedPeer) QueryFiles(context.Context, string, Request) (Response, error) {
	return p.response, nil
}

// Neither side may conclude that the other side lacks its files, because require_match would then prevent a failover.
func TestUnsupportedPeerIsRefused(t *testing.T) {
	const cause = "runs a version of had before 2.2"
	owner, standby := newPair(t, testFiles)
	got := owner.detector.HandleRequest(t.Context(), "n2", Request{Group: "idm", WantsInventory: true})
	if got.Inventory != nil || !strings.Contains(got.Error, "n2 "+cause) {
		t.Errorf("a requester without a version gets %+v", got)
	}
	if err := standby.detector.CheckPeer(t.Context(), "idm", "n1"); err != nil {
		t.Errorf("a deployment with a current member is refused: %v", err)
	}

	for name, response := range map[string]Response{"no inventory": {}, "no version": {Inventory: &Inventory{ConfigVersion: 1}}} {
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

// A member with version 2.2 depends on these fields.
func TestMessagesHaveWhatThePreviousReleaseReads(t *testing.T) {
	_, standby := newPair(t, testFiles)
	var sent Request
	standby.detector.cfg.Cluster = recordingPeer{standby, &sent}
	standby.detector.Scan(t.Context())

	if !sent.WantsInventory || sent.Version == 0 {
		t.Errorf("the request is %+v", sent)
	}
	if report := standby.detector.FileReport("idm"); !report.ReportsProgress {
		t.Errorf("the report is %+v", report)
	}
}

// recordingPeer notes the first request.
type recordingPeer struct {
	Cluster
	first *Request
}

func (p recordingPeer) QueryFiles(ctx context.Context, node string, req Request) (Response, error) {
	if p.first.Group == "" {
		*p.first = req
	}
	return p.Cluster.QueryFiles(ctx, node, req)
}

// peerWithoutEvidence makes the other member respond as version 2.2 does.
type peerWithoutEvidence struct{ Cluster }

func (p peerWithoutEvidence) QueryFiles(ctx context.Context, node string, req Request) (Response, error) {
	resp, err := p.Cluster.QueryFiles(ctx, node, req)
	if resp.Inventory != nil {
		resp.Inventory.Member = cluster.MemberCondition{}
		for key, file := range resp.Inventory.Files {
			file.Trial = trial{}
			resp.Inventory.Files[key] = file
		}
	}
	return resp, err
}
