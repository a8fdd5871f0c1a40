package votes

import "cmp"

// History summarizes the committed part of a node's log. Two nodes exchange their histories at the start of each Raft
// connection. Index and term do not identify an entry, because an only voter that is reverted to a snapshot uses both
// again. See "Reverted members" in raft/DESIGN.md.
type History struct {
	Node      string `json:"-"`         // taken from the certificate
	Committed uint64 `json:"committed"` // index of the last entry that the node knows to be committed
	Hash      uint64 `json:"hash"`      // running hash of the entries up to Committed
	// Unilateral is the index of the last entry that an only voter wrote. Such an entry needs no other node, so it
	// counts as committed wherever it is stored.
	Unilateral uint64 `json:"unilateral"`
	OnlyVoter  string `json:"only_voter,omitempty"` // according to the end of the log; "" if several nodes vote
	Voters     uint64 `json:"voters"`               // log index of the latest set of voters
	// Active means that groups may be running in this history, and would keep running without the other node. The node
	// has a leader that does not need the other node, or it is an only voter that has passed the boot guard.
	Active bool `json:"active,omitempty"`
}

// IsOnlyVoter reports whether the node could commit entries and grant leases alone.
func (h History) IsOnlyVoter() bool { return h.OnlyVoter == h.Node }

// Comparison is the result of an exchange of histories. Both nodes get the same result, with Own and Other swapped.
type Comparison struct {
	Own, Other History
	Diverged   bool // neither history is a prefix of the other
}

// IsBehind reports whether this node lacks entries that the other node has committed.
func (c Comparison) IsBehind() bool { return !c.Diverged && c.Own.Committed < c.Other.Committed }

// WasReverted reports whether this node lacks entries that it must have written itself, as the only voter.
func (c Comparison) WasReverted() bool {
	return c.IsBehind() && (c.Own.IsOnlyVoter() || c.Other.OnlyVoter == c.Own.Node)
}

// OtherNeedsBackfill reports whether this node must send its entries even if it is not the leader. The other node may
// disagree about who votes, so that no leader can be elected before it has them.
func (c Comparison) OtherNeedsBackfill() bool {
	return !c.Diverged && c.Other.Committed < c.Own.Unilateral
}

// MustStop reports whether the histories have diverged and the cluster continues with that of the other node.
func (c Comparison) MustStop() bool { return c.Diverged && prevails(c.Other, c.Own) }

// OtherMustStop is MustStop as the other node sees it.
func (c Comparison) OtherMustStop() bool { return c.Diverged && prevails(c.Own, c.Other) }

// prevails reports whether the cluster continues with history a and not with b. It is false in both directions
// if neither node can continue without the other.
func prevails(a, b History) bool {
	// A running service is not disturbed.
	if a.Active != b.Active {
		return a.Active
	}

	// If nothing runs, only a history that can elect a leader brings the service back.
	if !a.Active && !(a.IsOnlyVoter() && b.IsOnlyVoter()) {
		return a.IsOnlyVoter()
	}

	// An isolated only voter cannot change the voters. So the node with the later change was not reverted, and it has
	// the clients' sessions.
	return cmp.Or(cmp.Compare(a.Voters, b.Voters), cmp.Compare(b.Node, a.Node)) > 0
}
