package cluster

import (
	"slices"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/lease"
)

// WitnessStore is a file share or an object store that provides the third vote of a cluster of two members.
type WitnessStore struct {
	// ID is a random value. It names the record in the store and the voter, and is never used for another set-up.
	ID       string          `json:"id"`
	Location WitnessLocation `json:"location"`
	// Superseded lists the incarnations that a forced quorum has ended since the set-up. A record that one of them has
	// written may be overwritten, whoever holds the vote.
	Superseded []string `json:"superseded,omitempty"`
}

// Voter returns the name of the store among the voters.
func (w WitnessStore) Voter() string { return lease.WitnessStoreVoter(w.ID) }

// Key returns the name of the record at the location.
func (w WitnessStore) Key() string { return "had-witness-" + w.ID }

// WitnessReport is the part of a member's Report that describes its use of the witness store.
type WitnessReport struct {
	// Reachable means that the latest request to the store has succeeded and found a valid record.
	Reachable bool `json:"reachable,omitempty"`
	// Failing means that the node cannot use the store. Before the first response, neither this nor Reachable is set.
	Failing bool `json:"failing,omitempty"`
	// Holder is the member that holds the witness vote according to the record, or "" if the vote is free.
	Holder string `json:"holder,omitempty"`
	// InUse means that the node casts the witness vote now.
	InUse bool `json:"in_use,omitempty"`
	// Usable means that the node could cast the witness vote if the other member failed now.
	Usable bool `json:"usable,omitempty"`
	// Barrier is not 0 while the node is releasing the vote. The leader must commit an entry after that Raft index.
	Barrier uint64 `json:"barrier,omitempty"`
}

// SetWitnessStore sets, replaces or removes the witness store. The leader then changes the voters to match.
//
// The proposer must have created the record of a new store (votes.NewWitnessRecord). It must also have checked that
// both members are up: from this entry until the voters have changed, quorum requires both of them.
type SetWitnessStore struct {
	Store *WitnessStore `json:"witness_store,omitempty"` // nil removes the store
}

// Kind implements Command.
func (SetWitnessStore) Kind() CommandKind { return CmdWitnessStore }

func (SetWitnessStore) subject() subject { return subject{} }

func (c SetWitnessStore) apply(s State, p Proposal) (State, Result) {
	switch {
	case c.Store == nil && s.WitnessStore == nil:
		return s, alreadyApplied()
	case s.NeedsWitnessVote():
		return s, refuse(catalog.WitnessStoreStillNeeded)
	case c.Store == nil:
	case c.Store.ID == "" || c.Store.Location.String() == "":
		return s, incomplete(c)
	case s.WitnessStore != nil && s.WitnessStore.ID == c.Store.ID:
		return s, alreadyApplied()
	case len(s.Nodes) != 2 || len(s.Members()) != 2:
		return s, refuse(catalog.WitnessStoreNeedsTwoMembers)
	}
	s.WitnessStore = c.Store
	return s.withEvent(p), Result{}
}

// WitnessBarrier changes nothing. It is the entry that WitnessReport.Barrier requests. Raft's own barrier would not do,
// because nodes report only the entries that reach the state machine as applied.
type WitnessBarrier struct{}

// Kind implements Command.
func (WitnessBarrier) Kind() CommandKind { return CmdWitnessBarrier }

func (WitnessBarrier) subject() subject { return subject{} }

func (WitnessBarrier) apply(s State, _ Proposal) (State, Result) { return s, Result{} }

// NeedsWitnessVote reports whether a witness store is a voter and the members alone are not a quorum, as during a rejoin.
// No member casts the vote of a store that was replaced or removed, so the store must not change then.
func (s State) NeedsWitnessVote() bool {
	return s.Voters.WitnessStore() != "" && len(s.Voters.Names) < 3
}

// WitnessStoreExcludes reports whether a new node cannot join because the cluster has a witness store, which works only
// for two members.
func (s State) WitnessStoreExcludes(role Role) bool {
	return s.WitnessStore != nil && (len(s.Nodes) >= 2 || role != RoleMember)
}

// HasWitnessStore reports whether a witness store is set, or one that was removed is still a voter.
func (s State) HasWitnessStore() bool { return s.WitnessStore != nil || s.Voters.WitnessStore() != "" }

// OtherMember returns the other member of a cluster of exactly two members, and "" in any other cluster.
func (s State) OtherMember(member string) string {
	members := s.Members()
	i := slices.Index(members, member)
	if len(members) != 2 || i < 0 {
		return ""
	}
	return members[1-i]
}

// supersedeWitnessRecord allows the next incarnation to overwrite the record of the current one.
func (s State) supersedeWitnessRecord() State {
	if s.WitnessStore == nil {
		return s
	}
	store := *s.WitnessStore
	store.Superseded = append(slices.Clone(store.Superseded), s.Incarnation)
	s.WitnessStore = &store
	return s
}
