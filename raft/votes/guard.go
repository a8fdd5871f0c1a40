package votes

import (
	"time"

	"hacluster/internal/cluster"
)

// GuardWait is how long an only voter waits after a boot if the other member is unreachable.
const GuardWait = 30 * time.Second

// History identifies the version of the cluster that a member belongs to.
type History struct {
	Incarnation string `json:"incarnation"` // changes with a forced quorum
	Voters      uint64 `json:"voters"`      // log index of the current set of voters
}

// HistoryOf returns the history of a state.
func HistoryOf(st cluster.State) History { return History{st.Incarnation, st.Voters.Index} }

// Partner returns the other member of a cluster of two members in which self is the only voter. It returns "" in any
// other cluster, and if a forced quorum has excluded the other member.
func Partner(st cluster.State, self string) string {
	if st.OnlyVoter() != self {
		return ""
	}
	members := st.Members()
	if len(members) != 2 {
		return ""
	}
	for _, name := range members {
		if _, revoked := st.Revoked[st.Nodes[name].ID]; name != self && !revoked {
			return name
		}
	}
	return ""
}

// Observation is the result of one attempt of an only voter to reach its Partner.
type Observation struct {
	History *History // the partner's answer, or nil
	// Activity means that a machine answers for a virtual IP, or that the partner responds without a usable answer.
	Activity bool
}

// Decision is the result of Guard.Observe.
type Decision int

const (
	Undecided  Decision = iota // a node that has booted must not start anything yet
	Proceed                    // the node may take a lease
	Superseded                 // the cluster continued without the node, which must stop everything and rejoin
)

// Guard is the boot guard of an only voter. An only voter grants its own lease, so the lease protocol cannot stop it
// after an administrator has forced the quorum on the other member. The zero value has observed nothing.
type Guard struct{ quietSince time.Time }

// Observe evaluates one observation. own must come from a state that has reached the end of the node's log.
func (g *Guard) Observe(own History, o Observation, now time.Time) Decision {
	if o.History != nil {
		g.quietSince = time.Time{}
		// No set of voters can be newer than that of the only voter, unless its disk was restored from a snapshot.
		//safeguard:guard-ignores-history
		if o.History.Incarnation != own.Incarnation || o.History.Voters > own.Voters {
			return Superseded
		}
		return Proceed
	}
	//safeguard:guard-ignores-address
	if o.Activity || g.quietSince.IsZero() {
		g.quietSince = now
	}
	if now.Sub(g.quietSince) >= GuardWait {
		return Proceed
	}
	return Undecided
}
