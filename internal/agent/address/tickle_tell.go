package address

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"hacluster/internal/backoff"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/transport"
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

var errNotOwner = errors.New("it does not own the group")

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
		r.cfg.Log.Warn("listing connections for the case that this node is lost", "err", err)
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
func (p *replica) isUpToDate(l ConnList) bool {
	seq, hasList := p.acked[resourceKey{l.Group, l.Resource}]
	return seq == l.Seq || (!hasList && len(l.Conns) == 0)
}

// sendToPeer sends lists to one peer. It backs off if the peer does not accept them, for example because it
// is down or runs an older version.
func (r *ConnReplicator) sendToPeer(ctx context.Context, p *replica, lists []ConnList) {
	for _, l := range lists {
		if _, err := transport.Call(ctx, r.cfg.Links, p.name, ConnListMethod, l, sendTimeout); err != nil {
			p.retryDelay = backoff.Policy{Initial: initialSendRetryDelay, Max: maxSendRetryDelay}.Next(p.retryDelay)
			p.retryAt = r.cfg.Clock().Add(p.retryDelay)
			r.cfg.Log.Debug("telling of connections", "peer", p.name, "group", l.Group, "err", err)
			return
		}
		if p.conn == nil {
			p.conn = r.cfg.Links.Conn(p.name)
		}
		p.acked[resourceKey{l.Group, l.Resource}], p.retryDelay = l.Seq, 0
	}
}
