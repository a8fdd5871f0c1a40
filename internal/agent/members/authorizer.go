package members

import (
	"fmt"
	"maps"
	"sync"

	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/pki"
)

// Membership provides the latest nodes and users that this node knows. *Directory implements it.
type Membership interface {
	MembershipState() cluster.State
}

// Authorizer decides which nodes and users may connect to this node.
type Authorizer struct {
	Membership Membership

	mu     sync.Mutex
	guests map[string]guest // by NodeID
}

// A guest is a node whose admission is newer than this node's state. A node that was down during a join must accept
// the new member, because the new member may be the leader from which it has to get the log.
//
// A stolen member can sign any admission, with any log index. So an entry grants nothing by itself: isSponsored checks
// it against the current state at every use.
type guest struct {
	pki.Identity
	sponsor string // NodeID of the node that signed the admission
}

func (g guest) isMember() bool { return cluster.Role(g.Admission.Role) == cluster.RoleMember }

// maxSponsorChain limits the admissions between a guest and a known member. It also ends cycles.
const maxSponsorChain = 8

// Allow accepts a node whose key belongs to a node of the cluster or to a guest. Otherwise the error explains
// how the node can join.
func (a *Authorizer) Allow(id pki.Identity) error {
	st := a.Membership.MembershipState()
	if _, revoked := st.Revoked[id.NodeID]; revoked {
		return fmt.Errorf("node %s was removed from the cluster, or quorum was forced without it. Run `hactl node "+
			"rejoin` on that node", id.Name)
	}
	node, nameKnown := st.Nodes[id.Name]
	if nameKnown && node.ID == id.NodeID {
		return nil
	}
	admitted := a.admitGuest(st, id)
	if admitted {
		return nil
	}
	if nameKnown {
		return fmt.Errorf("node %s has a different identity than the cluster member with that name. Run `hactl node "+
			"rejoin` on that node", id.Name)
	}
	return fmt.Errorf("node %s is not a member of the cluster. Run `hactl join` on that node", id.Name)
}

// AllowUser returns an error unless the key is the current key of the named user.
func (a *Authorizer) AllowUser(u pki.User) error {
	//safeguard:user-stays
	if a.Membership.MembershipState().Users[u.Name].ID != u.KeyID {
		return fmt.Errorf("user %s does not exist, or this certificate was revoked. Run `hactl user list` to see the users", u.Name)
	}
	return nil
}

// admitGuest registers a node as a guest if it is sponsored, and reports whether it is.
// It also forgets the guests that are no longer sponsored.
func (a *Authorizer) admitGuest(st cluster.State, id pki.Identity) bool {
	g := guest{Identity: id, sponsor: id.AdmittedBy()}
	a.mu.Lock()
	defer a.mu.Unlock()
	maps.DeleteFunc(a.guests, func(_ string, other guest) bool { return !a.isSponsored(st, other) })
	//safeguard:admitted-by-anybody
	if !a.isSponsored(st, g) {
		return false
	}
	if a.guests == nil {
		a.guests = map[string]guest{}
	}
	a.guests[id.NodeID] = g
	return true
}

// isSponsored reports whether a chain of admissions, all newer than st, leads from a guest to a current member.
// Removing that member therefore locks out every node in the chain. The caller holds a.mu.
func (a *Authorizer) isSponsored(st cluster.State, g guest) bool {
	for range maxSponsorChain {
		if g.sponsor == "" || g.Admission.Index <= st.Index {
			return false
		}
		if _, revoked := st.Revoked[g.sponsor]; revoked {
			return false
		}
		for _, node := range st.Nodes { // order-free: IDs are unique
			if node.ID == g.sponsor {
				return node.Role == cluster.RoleMember
			}
		}
		g = a.guests[g.sponsor]
		if !g.isMember() {
			return false
		}
	}
	return false
}

// IsGuest reports whether a node that is not in the state yet was admitted as a member.
func (a *Authorizer) IsGuest(node string) bool {
	st := a.Membership.MembershipState()
	a.mu.Lock()
	defer a.mu.Unlock()
	for _, g := range a.guests { // order-free: searches for any match
		if g.Name == node && g.isMember() && a.isSponsored(st, g) {
			return true
		}
	}
	return false
}
