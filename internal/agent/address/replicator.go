package address

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/reconcile"
	"hacluster/internal/peer/transport"
	"hacluster/vip"
	"hacluster/vip/conns"
)

const (
	// minScanInterval is the minimum time between two scans of the open connections. It is short because a
	// client that connected after the last scan is not tickled, and a browser then waits for minutes.
	minScanInterval       = 250 * time.Millisecond
	scanIdleFactor        = 20               // the delay after a scan is at least this multiple of its duration
	scanRetryDelay        = 30 * time.Second // after a failed scan
	sendTimeout           = 2 * time.Second  // for sending one list to one peer
	initialSendRetryDelay = time.Second      // doubles after each failure
	maxSendRetryDelay     = 4 * time.Second
)

var errNotOwner = errors.New("the sender does not own the group")

type resourceKey struct{ group, resource string }

// StateSource provides this node's copy of the replicated state.
type StateSource interface {
	State() cluster.State
}

// ReplicatorConfig configures a ConnReplicator. All fields are required.
type ReplicatorConfig struct {
	Node    string // the name of this node
	Boot    string // identifies this agent process
	Cluster StateSource
	Conns   *conns.Table
	Clock   clock.Clock
	Log     *slog.Logger
	// Links must not be the client that sends heartbeats, because a long list could delay a heartbeat. Run
	// closes it.
	Links *transport.Client
}

// ConnReplicator sends the open connections of this node's VIPs to their other possible owners, and keeps the
// lists that it receives in memory. After a takeover, a Tickler uses those lists.
type ConnReplicator struct {
	cfg      ReplicatorConfig
	tasks    sync.WaitGroup // goroutines that are sending lists
	peers    map[string]*replica
	outgoing map[resourceKey]*outgoingList
	wake     chan struct{} // signaled when the first VIP comes online

	mu       sync.Mutex
	held     []heldAddress
	received map[resourceKey]*receivedList
}

// NewConnReplicator returns a ConnReplicator. It sends nothing until Run is called.
func NewConnReplicator(c ReplicatorConfig) *ConnReplicator {
	return &ConnReplicator{cfg: c, peers: map[string]*replica{}, outgoing: map[resourceKey]*outgoingList{},
		received: map[resourceKey]*receivedList{}, wake: make(chan struct{}, 1)}
}

// outgoingList is the current list of one local VIP. Only Run uses it.
type outgoingList struct {
	ages conns.AgeTracker
	list ConnList // Seq is 0 until the first connection is found
}

// replica is a peer that receives lists from this node.
type replica struct {
	name string
	busy atomic.Bool // set while a sending goroutine owns the fields below

	conn       net.Conn               // acked is valid only for this connection
	acked      map[resourceKey]uint64 // the Seq of the last list that the peer accepted
	retryAt    time.Time              // no list is sent before this time
	retryDelay time.Duration
}

// Run replicates the connections of the online VIPs until ctx is canceled.
func (r *ConnReplicator) Run(ctx context.Context) {
	defer func() {
		r.cfg.Links.Close()
		r.tasks.Wait()
	}()
	for ctx.Err() == nil {
		r.mu.Lock()
		held := r.held
		r.mu.Unlock()
		wait := r.scan(ctx, held)
		if len(held) == 0 { // A standby or a witness has nothing to scan.
			select {
			case <-ctx.Done():
			case <-r.wake:
			}
		}
		clock.Sleep(ctx, wait)
	}
}

// scan lists the open connections and sends the lists that have changed. It returns the delay before the next
// scan.
func (r *ConnReplicator) scan(ctx context.Context, held []heldAddress) time.Duration {
	maps.DeleteFunc(r.outgoing, func(k resourceKey, out *outgoingList) bool {
		return !slices.ContainsFunc(held, func(h heldAddress) bool {
			return h.key == k && h.epoch == out.list.Epoch && h.addr.String() == out.list.Address
		})
	})
	if len(held) == 0 {
		return minScanInterval
	}
	addrs := make([]netip.Addr, len(held))
	for i, h := range held {
		addrs[i] = h.addr
	}
	begun := time.Now()
	found, err := r.cfg.Conns.Waiting(addrs)
	if err != nil {
		r.cfg.Log.Warn("failed to list client connections for replication to the standby", "err", err)
		return scanRetryDelay
	}
	for _, h := range held {
		r.updateList(h, found[h.addr])
	}
	took := time.Since(begun)
	r.sendLists(ctx)
	return max(minScanInterval, scanIdleFactor*took)
}

// updateList updates the outgoing list of a VIP if its connections have changed.
func (r *ConnReplicator) updateList(h heldAddress, found []conns.Waiting) {
	out := r.outgoing[h.key]
	if out == nil {
		out = &outgoingList{list: ConnList{Group: h.key.group, Resource: h.key.resource, Address: h.addr.String(),
			Epoch: h.epoch, Boot: r.cfg.Boot}}
		r.outgoing[h.key] = out
	}
	found = slices.DeleteFunc(found, func(w conns.Waiting) bool { return !canTickle(w.Conn) })
	if b := encodeConns(out.ages.Newest(found)); !bytes.Equal(b, out.list.Conns) {
		out.list.Conns = b
		out.list.Seq = uint64(r.cfg.Clock().UnixNano()) // Unlike a counter, this keeps growing when a VIP restarts.
	}
}

// listsByPeer returns the outgoing lists that each possible owner should have.
func (r *ConnReplicator) listsByPeer() map[string][]ConnList {
	st := r.cfg.Cluster.State()
	lists := map[string][]ConnList{}
	for _, out := range r.outgoing {
		if out.list.Seq == 0 {
			continue
		}
		g, ok := st.Policy.Group(out.list.Group)
		if !ok {
			continue
		}
		for _, peer := range st.PossibleOwners(g) {
			if peer != r.cfg.Node && !st.Nodes[peer].Lost {
				lists[peer] = append(lists[peer], out.list)
			}
		}
	}
	return lists
}

// sendLists sends each peer the lists that it lacks, concurrently and in the background.
func (r *ConnReplicator) sendLists(ctx context.Context) {
	now := r.cfg.Clock()
	for to, all := range r.listsByPeer() {
		p := r.peers[to]
		if p == nil {
			p = &replica{name: to}
			r.peers[to] = p
		}
		if p.busy.Load() || now.Before(p.retryAt) {
			continue
		}
		// On a new connection, the peer may have restarted and lost its lists.
		if p.conn == nil || r.cfg.Links.Conn(to) != p.conn {
			p.conn = nil
			p.acked = map[resourceKey]uint64{}
		}
		missing := slices.DeleteFunc(all, p.isUpToDate)
		if len(missing) > 0 {
			p.busy.Store(true)
			r.tasks.Go(func() {
				defer p.busy.Store(false)
				r.sendToPeer(ctx, p, missing)
			})
		}
	}
}

// isUpToDate reports whether the peer has the list, or has no list and this one is empty.
func (r *replica) isUpToDate(l ConnList) bool {
	seq, hasList := r.acked[resourceKey{l.Group, l.Resource}]
	return seq == l.Seq || (!hasList && len(l.Conns) == 0)
}

// sendToPeer sends lists to one peer. It backs off if the peer does not accept them, for example because it
// is down.
func (r *ConnReplicator) sendToPeer(ctx context.Context, p *replica, lists []ConnList) {
	for _, l := range lists {
		if _, err := transport.Call(ctx, r.cfg.Links, p.name, ConnListMethod, l, sendTimeout); err != nil {
			p.retryDelay = backoff.Policy{Initial: initialSendRetryDelay, Max: maxSendRetryDelay}.Next(p.retryDelay)
			p.retryAt = r.cfg.Clock().Add(p.retryDelay)
			r.cfg.Log.Debug("failed to send the list of client connections",
				"peer", p.name, "group", l.Group, "err", err)
			return
		}
		if p.conn == nil {
			p.conn = r.cfg.Links.Conn(p.name)
		}
		p.acked[resourceKey{l.Group, l.Resource}], p.retryDelay = l.Seq, 0
	}
}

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
		return fmt.Errorf("group %q has no virtual IP resource %q on this node", l.Group, l.Resource)
	}
	if peer == r.cfg.Node {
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
// an earlier epoch. That owner could not reset them, so the new owner sends tickle ACKs to their clients.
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
	taken, found := st.Groups[group].TakenFrom[owner]
	return found && taken == epoch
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
