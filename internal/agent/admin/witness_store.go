package admin

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/pki"
	"hacluster/internal/peer/witnessstore"
	"hacluster/raft/votes"
)

// setWitnessStore tests a store from both members, creates its record and commits the setting. Each set-up has
// a new ID and a new record, so it also replaces a store whose record was lost. If the current store is at the
// same location and works, nothing changes.
func (b *Backend) setWitnessStore(ctx context.Context, req api.SetWitnessRequest) (api.Reply, error) {
	store := cluster.WitnessStore{ID: pki.NewID(), Location: req.Location()}
	record, err := witnessstore.Open(store.Location, store.Key())
	if err != nil {
		return api.Reply{}, api.Errorf(api.CodeInvalid, "see `hactl witness set --help`", "cannot use the witness store: %v", err)
	}
	other, err := b.requireTwoRunningMembers()
	if err != nil {
		return api.Reply{}, err
	}
	if b.isWorkingWitnessStore(store.Location) {
		return api.Reply{Message: fmt.Sprintf("the cluster already uses the witness store %s", store.Location), Unchanged: true}, nil
	}
	writeTime, err := b.StoreChecker.Check(ctx, other, store.Location)
	if err != nil {
		return api.Reply{}, refuseWitnessStore(store.Location, err)
	}
	// The test can take a minute, during which a member may have failed.
	if _, err := b.requireTwoRunningMembers(); err != nil {
		return api.Reply{}, err
	}

	reply := api.Reply{Message: fmt.Sprintf("set the witness store %s, which passed %d tests of concurrent writes (%v per write)",
		store.Location, witnessstore.Races, max(writeTime.Round(time.Millisecond), time.Millisecond))}
	if strings.HasPrefix(store.Location.URL, "http:") {
		reply.Warnings = []string{"the URL does not use HTTPS. An attacker on the network can forge the responses of " +
			"the store, which can cause a split brain"}
	}
	if req.DryRun {
		return reply, nil
	}
	limited, cancel := context.WithTimeout(ctx, witnessstore.RequestTimeout)
	defer cancel()
	if _, err := record.Swap(limited, "", votes.NewWitnessRecord(b.Raft.State(), store).Encode()); err != nil {
		return api.Reply{}, refuseWitnessStore(store.Location, fmt.Errorf("creating the record: %w", err))
	}
	return reply, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.SetWitnessStore{Store: &store},
		Reason: cluster.Reason{Rule: cluster.RuleConfig,
			Message: catalog.New(catalog.WitnessStoreSet, "location", store.Location.String())},
	})
}

// removeWitnessStore returns the cluster to two members without a witness. It does not need the store.
func (b *Backend) removeWitnessStore(ctx context.Context, req api.RemoveWitnessRequest) (api.Reply, error) {
	st := b.Raft.State()
	if st.WitnessStore == nil {
		return api.Reply{Message: "the cluster has no witness store", Unchanged: true}, nil
	}
	if err := b.requireRunningMembers(); err != nil {
		return api.Reply{}, err
	}
	location := st.WitnessStore.Location.String()
	reply := api.Reply{Message: "removed the witness store " + location,
		Warnings: []string{"without a witness, failover after a server crash is not automatic"}}
	return reply, b.Controller.Submit(ctx, req, cluster.Proposal{
		Command: cluster.SetWitnessStore{},
		Reason:  cluster.Reason{Rule: cluster.RuleConfig, Message: catalog.New(catalog.WitnessStoreRemoved, "location", location)},
	})
}

// requireTwoRunningMembers returns the other member, or an error if the cluster cannot get a witness store now.
func (b *Backend) requireTwoRunningMembers() (other string, err error) {
	st := b.Raft.State()
	members := len(st.Members())
	switch {
	case members < 2:
		return "", api.Errorf(api.CodeRefused, "run `hactl token` and join the second server first",
			"cannot set a witness store: the cluster needs exactly two members, but has only one")
	case members > 2:
		return "", api.Errorf(api.CodeRefused, "no action is needed: three members have quorum without a witness",
			"cannot set a witness store: the cluster needs exactly two members, but has %d", members)
	case len(st.Nodes) > members:
		return "", api.Errorf(api.CodeRefused, "keep the witness node, which is the safer choice, or first remove it "+
			"with `hactl node remove`", "cannot set a witness store: the cluster has a witness node")
	}
	return st.OtherMember(b.Node), b.requireRunningMembers()
}

// requireRunningMembers returns an error unless all members are up. Quorum needs each of them while the voters change.
func (b *Backend) requireRunningMembers() error {
	if b.Raft.State().NeedsWitnessVote() {
		return api.RetryableErrorf("make sure that all nodes are up, and try again in half a minute",
			"cannot change the witness store yet: quorum depends on its vote until the voters have changed")
	}
	for _, n := range b.StatusReader.Status().Nodes {
		if !n.Responds() {
			return api.Errorf(api.CodeRefused, "start the node and try again. If the node is permanently lost, "+
				"remove it with `hactl node remove "+n.Name+"`", "cannot change the witness store while node %s is down", n.Name)
		}
	}
	return nil
}

// isWorkingWitnessStore reports whether the current store is at the location, and all members can use its record.
func (b *Backend) isWorkingWitnessStore(location cluster.WitnessLocation) bool {
	st := b.Raft.State()
	if st.WitnessStore == nil || st.WitnessStore.Location != location {
		return false
	}
	_, reports, _, _ := b.Controller.NodeReports()
	for _, member := range st.Members() {
		if !reports[member].Witness.Reachable {
			return false
		}
	}
	return true
}

// refuseWitnessStore explains a failed test of a store.
func refuseWitnessStore(location cluster.WitnessLocation, err error) error {
	var hint string
	switch {
	case errors.Is(err, witnessstore.ErrNotAtomic):
		hint = "this store could cause a split brain. Upgrade its server, or use another store or a witness node"
	case errors.Is(err, witnessstore.ErrTooSlow):
		hint = "use a store that is closer or less busy, or use a witness node"
	case errors.Is(err, witnessstore.ErrNotShared) && location.Path != "":
		hint = "mount the same file share at this path on both members. A local directory cannot be a witness store"
	case errors.Is(err, witnessstore.ErrNotShared):
		hint = "check that the URL leads to the same server on both members, and that no proxy caches its responses"
	case location.Path != "":
		hint = "on both members, check that the share is mounted, that the directory exists, and that the had service " +
			"may create files and hard links in it. The service cannot write below /etc, /usr or /boot"
	default:
		hint = "on both members, check the network and the credentials file. The container or bucket must exist, and " +
			"the credentials must allow reading, writing and deleting"
	}
	return api.Errorf(api.CodeRefused, hint, "cannot use the witness store %s: %v", location, err)
}
