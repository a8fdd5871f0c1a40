package address

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/reconcile"
	"hacluster/vip"
	"hacluster/vip/conns"
)

// listRetention is how long a list is kept after its epoch has ended. The new owner may need several attempts
// to start the VIP.
const listRetention = 30 * time.Second

// heldAddress is a VIP that is online on this node.
type heldAddress struct {
	key   resourceKey
	addr  netip.Addr
	epoch uint64
}

// receivedList is the latest connection list that this node has received for a VIP.
type receivedList struct {
	list         ConnList
	from         string
	epochEndedAt time.Time // when this node saw the list's epoch end; zero if it has not
}

// Receive stores a list that peer has sent. It returns an error if the list is malformed or the peer cannot
// be the VIP's owner.
func (r *ConnReplicator) Receive(peer string, l ConnList) error {
	if _, err := l.decode(); err != nil {
		return err
	}
	st := r.cfg.Cluster.State()
	gs, groupExists := st.Groups[l.Group]
	g, _ := st.Policy.Group(l.Group)
	res, resourceExists := g.Resource(l.Resource)
	if !groupExists || !resourceExists || !res.Address {
		return fmt.Errorf("group %q has no address %q here", l.Group, l.Resource)
	}
	// A compromised witness could claim the highest epoch, which would block the lists of every real owner.
	if peer == r.cfg.Node || st.Nodes[peer].Role != cluster.RoleMember {
		return errNotOwner
	}
	// The sender may know of a later epoch than this node does.
	mayBeOwner := l.Epoch > gs.Epoch || (l.Epoch == gs.Epoch && gs.Owner == peer)
	if !mayBeOwner {
		return errNotOwner
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.storeIfNewer(resourceKey{l.Group, l.Resource}, peer, l)
	return nil
}

// storeIfNewer stores a list unless a newer one has already arrived. The caller holds mu.
func (r *ConnReplicator) storeIfNewer(k resourceKey, peer string, l ConnList) {
	old := r.received[k]
	if old != nil && !l.supersedes(old.list) {
		return
	}
	r.received[k] = &receivedList{list: l, from: peer}
}

// LostConnections returns the last known connections of the VIP if the group was taken over from the owner of
// an earlier epoch.
func (r *ConnReplicator) LostConnections(s vip.Spec, epoch uint64) []conns.Conn {
	r.mu.Lock()
	defer r.mu.Unlock()
	l := r.received[resourceKey{s.Group, s.Resource}]
	if l == nil || l.list.Address != s.Address.Addr().String() {
		return nil
	}
	if l.list.Epoch >= epoch || !wasTakenOver(r.cfg.Cluster.State(), s.Group, l.from, l.list.Epoch) {
		return nil
	}
	clients, _ := l.list.decode() // Receive has validated the list.
	return clients
}

// wasTakenOver reports whether the owner of an epoch lost the group by a takeover. An owner that releases a
// group resets or drains its connections itself.
func wasTakenOver(st cluster.State, group, owner string, epoch uint64) bool {
	for _, e := range slices.Backward(st.Events) {
		if e.Group != group || !e.ChangesOwner() || e.From != owner {
			continue
		}
		// The event carries the next epoch, unless it left the group without an owner.
		eventEpoch := epoch
		if e.To != "" {
			eventEpoch++
		}
		if e.Epoch == eventEpoch {
			return e.Kind == string(cluster.CmdTakeover)
		}
	}
	return false
}

// Update records which of the given VIPs are online on this node, and discards expired lists. Only the
// reconcile loop may call it.
func (r *ConnReplicator) Update(st cluster.State, local reconcile.Local, all []vip.Spec) {
	var held []heldAddress
	for _, s := range all {
		gs := st.Groups[s.Group]
		_, leased := local.Leased[s.Group]
		owned := gs.Owner == r.cfg.Node && gs.Phase == cluster.PhaseOwned
		online := local.Resources[s.Group][s.Resource].State == cluster.StateOnline
		if leased && owned && online {
			held = append(held, heldAddress{key: resourceKey{s.Group, s.Resource}, addr: s.Address.Addr(), epoch: gs.Epoch})
		}
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if len(r.held) == 0 && len(held) > 0 {
		clock.Wake(r.wake)
	}
	r.held = held
	r.discardExpiredLists(st)
}

// discardExpiredLists drops the lists of deleted groups and of epochs that ended more than listRetention ago. The
// caller holds mu.
func (r *ConnReplicator) discardExpiredLists(st cluster.State) {
	now := r.cfg.Clock()
	for k, l := range r.received {
		gs, ok := st.Groups[k.group]
		switch {
		case !ok:
			delete(r.received, k)
		case gs.Epoch <= l.list.Epoch:
			l.epochEndedAt = time.Time{}
		case l.epochEndedAt.IsZero():
			l.epochEndedAt = now
		case now.Sub(l.epochEndedAt) > listRetention:
			delete(r.received, k)
		}
	}
}

// ClientCounts returns the number of connections in each received list, keyed by "GROUP/RESOURCE".
func (r *ConnReplicator) ClientCounts() map[string]int {
	r.mu.Lock()
	defer r.mu.Unlock()
	out := map[string]int{}
	for k, l := range r.received {
		clients, _ := l.list.decode() // Receive has validated the list.
		out[k.group+"/"+k.resource] = len(clients)
	}
	return out
}
