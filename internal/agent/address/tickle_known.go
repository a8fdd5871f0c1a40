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

// listRetention is how long a former owner's lists are kept after its epoch has ended: the new owner may need more than
// one try.
const listRetention = 30 * time.Second

// heldAddress is an address that is online on this node.
type heldAddress struct {
	resourceKey
	addr  netip.Addr
	epoch uint64
}

// receivedList is the newest list of an address.
type receivedList struct {
	ConnList
	from         string
	epochEndedAt time.Time // when its epoch was seen to have ended; zero: it has not
}

// Receive accepts a list from a peer.
func (t *ConnReplicator) Receive(peer string, l ConnList) error {
	st := t.State()
	gs, ok := st.Groups[l.Group]
	g, _ := st.Policy.Group(l.Group)
	r, known := g.Resource(l.Resource)
	switch _, err := l.decode(); {
	case err != nil:
		return err
	case !ok || !known || !r.Address:
		return fmt.Errorf("group %q has no address %q here", l.Group, l.Resource)
	// a stolen witness could name the highest epoch, and no list of an owner would count any more
	case l.Epoch < gs.Epoch || l.Epoch == gs.Epoch && gs.Owner != peer || peer == t.Node ||
		st.Nodes[peer].Role != cluster.RoleMember:
		return errNotOwner
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.storeIfNewer(resourceKey{l.Group, l.Resource}, peer, l)
	return nil
}

// storeIfNewer replaces an older list. The caller holds mu.
func (t *ConnReplicator) storeIfNewer(k resourceKey, peer string, l ConnList) {
	old := t.received[k]
	//safeguard:tickle-late-list
	if old != nil && (l.Epoch < old.Epoch || l.Epoch == old.Epoch && l.Boot == old.Boot && l.Seq <= old.Seq) {
		return
	}
	t.received[k] = &receivedList{ConnList: l, from: peer}
}

// LostConnections are the connections of the address that the owner of an earlier epoch has left behind.
func (t *ConnReplicator) LostConnections(s vip.Spec, epoch uint64) []conns.Conn {
	t.mu.Lock()
	defer t.mu.Unlock()
	l := t.received[resourceKey{s.Group, s.Resource}]
	if l == nil || l.Address != s.Address.Addr().String() || l.Epoch >= epoch ||
		!wasTakenOver(t.State(), s.Group, l.from, l.Epoch) {
		return nil
	}
	conns, _ := l.decode() // checked when it came
	return conns
}

// wasTakenOver reports whether a group was taken from the owner of an epoch without its release. An owner that releases a
// group has reset its connections itself, or lets them finish.
func wasTakenOver(st cluster.State, group, owner string, epoch uint64) bool {
	for _, e := range slices.Backward(st.Events) {
		if e.Group != group || !e.ChangesOwner() || e.From != owner {
			continue
		}
		if e.Epoch == epoch && e.To == "" || e.Epoch == epoch+1 && e.To != "" {
			//safeguard:tickle-planned
			return e.Kind == string(cluster.CmdTakeover)
		}
	}
	return false
}

// Update sets which addresses are online on this node, and forgets the lists of epochs that ended long ago. Only the
// act loop calls it.
func (t *ConnReplicator) Update(st cluster.State, local reconcile.Local, all []vip.Spec) {
	var held []heldAddress
	for _, s := range all {
		gs := st.Groups[s.Group]
		if _, leased := local.Leased[s.Group]; leased && gs.Owner == t.Node && gs.Phase == cluster.PhaseOwned &&
			//safeguard:tickle-unheld-told
			local.Resources[s.Group][s.Resource].State == cluster.StateOnline {
			held = append(held, heldAddress{resourceKey{s.Group, s.Resource}, s.Address.Addr(), gs.Epoch})
		}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.held) == 0 && len(held) > 0 {
		clock.Wake(t.wake)
	}
	t.held = held
	now := t.Clock()
	for k, l := range t.received {
		gs, ok := st.Groups[k.group]
		switch {
		case !ok:
			delete(t.received, k)
		case gs.Epoch <= l.Epoch:
			l.epochEndedAt = time.Time{}
		case l.epochEndedAt.IsZero():
			l.epochEndedAt = now
		//safeguard:tickle-kept
		case now.Sub(l.epochEndedAt) > listRetention:
			delete(t.received, k)
		}
	}
}

// ClientCounts is the number of known clients of each address, by GROUP/RESOURCE.
func (t *ConnReplicator) ClientCounts() map[string]int {
	t.mu.Lock()
	defer t.mu.Unlock()
	out := map[string]int{}
	for k, l := range t.received {
		conns, _ := l.decode() // checked when it came
		out[k.group+"/"+k.resource] = len(conns)
	}
	return out
}
