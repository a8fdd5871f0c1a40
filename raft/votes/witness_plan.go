package votes

// hasWitnessStore reports whether a store is set, or its voter is in the latest or the committed Raft configuration.
func (v View) hasWitnessStore() bool { return v.State.HasWitnessStore() || v.WitnessStore != "" }

// isCurrentStoreVoting reports whether the store that is set is a voter in the latest Raft configuration.
func (v View) isCurrentStoreVoting() bool {
	return v.State.WitnessStore != nil && v.WitnessStore == v.State.WitnessStore.Voter()
}

// storeAsNode describes the witness store as a witness node, so that the same rules of dynamic quorum apply to both.
func (p pair) storeAsNode() Node {
	store := Node{Slot: Slot{Name: p.view.State.WitnessStore.Voter(), Voter: p.view.isCurrentStoreVoting(), Witness: true}}

	// A member that shuts down needs the store only if it has to release the vote.
	hasFailed := p.self.Store.Failing || p.other.Store.Failing
	canVoteAlone := func(n Node) bool { return store.Voter && n.Shutdown == Staying && n.Store.Usable }
	if hasFailed && !canVoteAlone(p.self) && !canVoteAlone(p.other) {
		store.HeartbeatAge = AbsenceTimeout
		return store
	}

	store.Responding, store.Steady = RestoreAfter, true
	store.CaughtUp = p.self.Store.Reachable && p.other.Store.Reachable
	return store
}

// witnessStorePlan returns the next change of voters in a cluster with a witness store, apart from dynamic quorum. The
// final set of voters is the two members and the configured store.
//
// The store is added last. While the two members are the only voters, each member has every committed log entry,
// which makes it safe for either member to acquire the witness vote later.
func (v View) witnessStorePlan() Plan {
	if v.State.WitnessStore == nil && v.WitnessStore == "" {
		return Plan{Wait: true} // The removal of the store's voter is not committed yet.
	}
	var wanted string
	if store := v.State.WitnessStore; store != nil && len(v.State.Members()) == 2 {
		wanted = store.Voter()
	}
	voters, allRespond := 0, true
	for _, n := range v.Nodes {
		if !n.Voter && !n.Witness && n.isReady() {
			return Plan{Promote: n.Name, Wait: true}
		}
		if n.Voter {
			voters++
			allRespond = allRespond && n.Responding > 0 && n.CaughtUp
		}
	}
	plan := Plan{Wait: v.WitnessStore != wanted || voters < len(v.Nodes)}
	switch {
	case v.WitnessStore == wanted:
	case v.WitnessStore != "":
		if allRespond { // The remaining voters must commit the change without the store.
			plan.Demote = v.WitnessStore
		}
	case voters == 2:
		plan.Promote = wanted
	}
	return plan
}
