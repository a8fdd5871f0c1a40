package drift

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
)

// This file has the messages between the members, and both sides of that call.

// Request queries a node for a group's files, or makes it compare them.
type Request struct {
	Group string `json:"group"`
	// WantsInventory makes version 2.2 respond, so that checkPeerVersion refuses it. It would otherwise advise installing 2.1.
	WantsInventory bool `json:"wants_inventory,omitempty"`
	// Version is the InventoryVersion of the requester.
	Version int `json:"version,omitempty"`
	// If File is set, the entries of that file are requested instead.
	File string `json:"file,omitempty"`
	Key  string `json:"key,omitempty"`
	// Displayed lists the entries that need a Display, as in identifyEntry. The response may leave out the others. With an empty
	// list, it has all entries without a Display, and with nil, all entries with one.
	Displayed []string `json:"displayed,omitzero"`
	// Patience is how long the member may read before it responds with its progress.
	Patience time.Duration `json:"patience_ns,omitempty"`
	// Peer is the member with which to compare. If it is empty, that is the owner.
	Peer string `json:"peer,omitempty"`
	// Replaced lists the destinations of a planned deployment. See Report.WithoutReplaced.
	Replaced []string `json:"replaced,omitempty"`
}

// Response describes the files, or holds the entries if the Request names a file.
type Response struct {
	Versions  map[string]string `json:"versions,omitempty"` // By the name of the program.
	Inventory *Inventory        `json:"inventory,omitempty"`
	Entries   []Entry           `json:"entries,omitempty"`
	Error     string            `json:"error,omitempty"`
	// IsTemporary means that the Error may be gone in a moment.
	IsTemporary bool `json:"is_temporary,omitempty"`
	// Progress accompanies the Error of a member that is still reading.
	Progress cluster.FileProgress `json:"progress,omitzero"`
}

// A PeerReport is a Report on its way to the node that has requested the comparison.
type PeerReport struct {
	Report
	// Evidence lists the distinct values of Difference.Evidence, because thousands of files must fit into one message.
	// EvidenceOf has an index into it for each difference.
	Evidence   []Evidence `json:"evidence,omitempty"`
	EvidenceOf []int      `json:"evidence_of,omitempty"`
}

// ForPeer returns the report in the form in which another node receives it.
func (r Report) ForPeer() PeerReport {
	sent, indexes := PeerReport{Report: r}, map[string]int{}
	for _, d := range r.Differences {
		key := fmt.Sprint(d.Evidence)
		if _, isListed := indexes[key]; !isListed {
			indexes[key], sent.Evidence = len(sent.Evidence), append(sent.Evidence, d.Evidence)
		}
		sent.EvidenceOf = append(sent.EvidenceOf, indexes[key])
	}
	return sent
}

// Received is the inverse of Report.ForPeer.
func (r PeerReport) Received() Report {
	for i, index := range r.EvidenceOf {
		if i < len(r.Differences) && 0 <= index && index < len(r.Evidence) {
			r.Differences[i].Evidence = r.Evidence[index]
		}
	}
	return r.Report
}

// An UnsupportedPeerError means that another member runs a version of had whose descriptions of files cannot be trusted.
type UnsupportedPeerError struct{ Why catalog.Message }

func (e UnsupportedPeerError) Error() string { return e.Why.Explain(nil) }

// checkPeerVersion decides whether this member may compare or exchange files with a member that has an InventoryVersion. A
// member with a lower version lists other files, and one with version 0 can take an entry of the service's own archive for a
// file of root. Every sync begins with a comparison.
func checkPeerVersion(peer string, version int) error {
	//safeguard:sync-older-source
	if version < InventoryVersion {
		return UnsupportedPeerError{catalog.New(catalog.PeerTooOld, "node", peer)}
	}
	return nil
}

// CheckPeer returns an UnsupportedPeerError if another member cannot take part in a deployment to a group. It returns no
// other error, because a deployment does not depend on a comparison.
func (det *Detector) CheckPeer(ctx context.Context, group, peer string) error {
	if peer == det.cfg.Node {
		return nil
	}
	_, err := det.queryInventory(ctx, group, peer, time.Millisecond)
	if unsupported, found := errors.AsType[UnsupportedPeerError](err); found {
		return unsupported
	}
	return nil
}

// queryInventory returns the files of another member. Without an error, the response has an Inventory.
func (det *Detector) queryInventory(ctx context.Context, group, peer string, patience time.Duration) (Response, error) {
	resp, err := det.query(ctx, peer, Request{Group: group, WantsInventory: true, Version: InventoryVersion}, patience)
	if err == nil {
		err = checkPeerVersion(peer, cmp.Or(resp.Inventory, &Inventory{}).Version)
	}
	if err != nil {
		return Response{}, err
	}
	return resp, nil
}

// query returns the response of another member, or its error.
func (det *Detector) query(ctx context.Context, peer string, req Request, patience time.Duration) (Response, error) {
	req.Patience = limitPatience(ctx, patience)
	resp, err := det.cfg.Cluster.QueryFiles(ctx, peer, req)
	switch {
	case err != nil:
		return resp, temporaryError{fmt.Errorf("%s did not respond: %w", peer, err)}
	case resp.Progress.IsReading():
		return resp, temporaryError{readingError{resp.Progress}}
	case resp.IsTemporary:
		return resp, temporaryError{fmt.Errorf("on %s: %s", peer, resp.Error)}
	case resp.Error != "":
		return resp, fmt.Errorf("on %s: %s", peer, resp.Error)
	}
	return resp, nil
}

// HandleRequest responds to the member from.
func (det *Detector) HandleRequest(ctx context.Context, from string, req Request) Response {
	resp, err := det.respond(ctx, from, req)
	if err != nil {
		resp.Error, resp.IsTemporary, resp.Progress = err.Error(), isTemporary(err), findProgress(err)
	}
	return resp
}

func (det *Detector) respond(ctx context.Context, from string, req Request) (Response, error) {
	g := det.findGroup(req.Group)
	if g == nil {
		return Response{}, errNotConfigured
	}
	patience := min(cmp.Or(req.Patience, minPatience), maxPatience)
	if req.File != "" {
		entries, err := det.readEntries(ctx, g, req.Key, req.Displayed, patience)
		return Response{Entries: entries}, err
	}

	if err := checkPeerVersion(from, req.Version); err != nil {
		return Response{}, err
	}
	local, err := det.readFiles(ctx, g, nil, patience)
	if err != nil {
		return Response{}, err
	}
	return Response{Versions: local.versions, Inventory: &local.Inventory}, nil
}
