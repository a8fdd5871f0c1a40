package members

import (
	"fmt"
	"maps"
	"sync"

	"hacluster/internal/cluster"
	"hacluster/internal/pki"
)

// Authorizer decides which nodes and users may connect to this node.
type Authorizer struct {
	Known func() cluster.State // returns the latest membership that this node has; see Directory.Known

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
func (d *Authorizer) Allow(id pki.Identity) error {
	st := d.Known()
	_, revoked := st.Revoked[id.NodeID]
	node, member := st.Nodes[id.Name]
	switch {
	case revoked:
		return fmt.Errorf("node %s was removed from the cluster, or the cluster went on without it: "+
			"run hactl node rejoin on it", id.Name)
	case member && node.ID == id.NodeID, d.admit(st, id):
		return nil
	case member:
		return fmt.Errorf("node %s has another identity than the member of that name: run hactl node rejoin on it", id.Name)
	}
	return fmt.Errorf("node %s is not a member of the cluster: run hactl join on it", id.Name)
}

// AllowUser returns an error unless the key is the current key of the named user.
func (d *Authorizer) AllowUser(u pki.User) error {
	//safeguard:user-stays
	if d.Known().Users[u.Name].ID != u.KeyID {
		return fmt.Errorf("%s is no user of the cluster, or not any more: hactl user list shows them", u.Name)
	}
	return nil
}

// admit reports whether a node may connect as a guest. It also forgets the guests that are no longer sponsored.
func (d *Authorizer) admit(st cluster.State, id pki.Identity) bool {
	g := guest{id, id.AdmittedBy()}
	d.mu.Lock()
	defer d.mu.Unlock()
	maps.DeleteFunc(d.guests, func(_ string, other guest) bool { return !d.isSponsored(st, other) })
	//safeguard:admitted-by-anybody
	if !d.isSponsored(st, g) {
		return false
	}
	if d.guests == nil {
		d.guests = map[string]guest{}
	}
	d.guests[id.NodeID] = g
	return true
}

// isSponsored reports whether a chain of admissions, all newer than st, leads from a guest to a current member.
// Removing that member therefore locks out every node in the chain. The caller holds d.mu.
func (d *Authorizer) isSponsored(st cluster.State, g guest) bool {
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
		g = d.guests[g.sponsor]
		if !g.isMember() {
			return false
		}
	}
	return false
}

// IsGuest reports whether a node that is not in the state yet was admitted as a member.
func (d *Authorizer) IsGuest(node string) bool {
	st := d.Known()
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, g := range d.guests { // order-free: searches for any match
		if g.Name == node && g.isMember() && d.isSponsored(st, g) {
			return true
		}
	}
	return false
}
