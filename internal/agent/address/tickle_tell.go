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
	// minScanInterval is between two checks of the connections of the addresses that are here, at least. Who has connected since
	// the last one waits for a timeout of his own when this node is lost: a browser for minutes.
	minScanInterval       = 250 * time.Millisecond
	scanIdleFactor        = 20               // a slow check is made less often: it takes one part in so many of the time at most
	scanRetryDelay        = 30 * time.Second // until the next check after an error
	sendTimeout           = 2 * time.Second  // for a peer to accept one list
	initialSendRetryDelay = time.Second      // after a peer did not accept it; doubled each time
	maxSendRetryDelay     = 4 * time.Second
)

var errNotOwner = errors.New("it does not own the group")

// resourceKey names a resource.
type resourceKey struct{ group, resource string }

// ReplicatorConfig of a Teller. All of it is required.
type ReplicatorConfig struct {
	Node  string // this one
	Boot  string // names this process
	State func() cluster.State
	Conns *conns.Table
	Clock clock.Clock
	Log   *slog.Logger
	// Links are not those of the leases: a list is long, and a slow peer must not delay a heartbeat.
	Links *transport.Client
}

// ConnReplicator sends the connections of this node's addresses to their possible next owners, and keeps the lists of other
// nodes; in memory only.
type ConnReplicator struct {
	ReplicatorConfig
	tasks    sync.WaitGroup // lists in flight
	peers    map[string]*replica
	outgoing map[resourceKey]*outgoingList
	wake     chan struct{} // signaled when this node gets its first address

	mu       sync.Mutex
	held     []heldAddress
	received map[resourceKey]*receivedList
}

// NewConnReplicator makes a Teller without any list.
func NewConnReplicator(c ReplicatorConfig) *ConnReplicator {
	return &ConnReplicator{ReplicatorConfig: c, peers: map[string]*replica{}, outgoing: map[resourceKey]*outgoingList{},
		received: map[resourceKey]*receivedList{}, wake: make(chan struct{}, 1)}
}

// outgoingList is the list of one address that this node sends. Only the loop uses it.
type outgoingList struct {
	ages conns.AgeTracker
	list ConnList // Seq 0: nothing was found yet
}

// replica is a peer that receives lists.
type replica struct {
	name string
	busy atomic.Bool // a goroutine sends to it; the other fields belong to that goroutine then

	conn       net.Conn               // the connection of the lists in has: only the process at its other end has them
	acked      map[resourceKey]uint64 // Seq
	retryAt    time.Time              // not before
	retryDelay time.Duration
}

// Run sends the connections to the others while an address is online on this node.
func (t *ConnReplicator) Run(ctx context.Context) {
	defer func() {
		t.Links.Close()
		t.tasks.Wait()
	}()
	for ctx.Err() == nil {
		t.mu.Lock()
		held := t.held
		t.mu.Unlock()
		wait := t.scan(ctx, held)
		if len(held) == 0 { // a standby or a witness has nothing to poll
			select {
			case <-ctx.Done():
			case <-t.wake:
			}
		}
		clock.Sleep(ctx, wait)
	}
}

// scan asks the kernel once and sends the changes. It returns the wait until the next check.
func (t *ConnReplicator) scan(ctx context.Context, held []heldAddress) time.Duration {
	maps.DeleteFunc(t.outgoing, func(k resourceKey, one *outgoingList) bool {
		return !slices.ContainsFunc(held, func(h heldAddress) bool {
			return h.resourceKey == k && h.epoch == one.list.Epoch && h.addr.String() == one.list.Address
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
	found, err := t.Conns.Waiting(addrs)
	if err != nil {
		t.Log.Warn("listing connections for the case that this node is lost", "err", err)
		return scanRetryDelay
	}
	for _, h := range held {
		t.updateList(h, found[h.addr])
	}
	took := time.Since(begun)
	t.sendLists(ctx)
	return max(minScanInterval, scanIdleFactor*took)
}

// updateList makes a list of the connections found, if they have changed.
func (t *ConnReplicator) updateList(h heldAddress, found []conns.Waiting) {
	one := t.outgoing[h.resourceKey]
	if one == nil {
		one = &outgoingList{list: ConnList{Group: h.group, Resource: h.resource, Address: h.addr.String(),
			Epoch: h.epoch, Boot: t.Boot}}
		t.outgoing[h.resourceKey] = one
	}
	found = slices.DeleteFunc(found, func(w conns.Waiting) bool { return !canTickle(w.Conn) })
	if b := encodeConns(one.ages.Newest(found)); !bytes.Equal(b, one.list.Conns) {
		one.list.Conns = b
		one.list.Seq = uint64(t.Clock().UnixNano()) // also higher than in the lists of an address that began anew
	}
}

// sendLists sends each peer the lists that it lacks, to all peers at the same time.
func (t *ConnReplicator) sendLists(ctx context.Context) {
	st, now := t.State(), t.Clock()
	lists := map[string][]ConnList{} // by peer
	for _, one := range t.outgoing {
		if one.list.Seq == 0 {
			continue
		}
		g, ok := st.Policy.Group(one.list.Group)
		if !ok {
			continue
		}
		for _, peer := range st.PossibleOwners(g) {
			if peer != t.Node && !st.Nodes[peer].Lost {
				lists[peer] = append(lists[peer], one.list)
			}
		}
	}
	for to, all := range lists {
		p := t.peers[to]
		if p == nil {
			p = &replica{name: to}
			t.peers[to] = p
		}
		if p.busy.Load() || now.Before(p.retryAt) {
			continue
		}
		//safeguard:tickle-told-once
		if p.conn == nil || t.Links.Conn(to) != p.conn {
			p.conn, p.acked = nil, map[resourceKey]uint64{}
		}
		if all = slices.DeleteFunc(all, p.isUpToDate); len(all) > 0 {
			p.busy.Store(true)
			t.tasks.Go(func() {
				defer p.busy.Store(false)
				t.sendToPeer(ctx, p, all)
			})
		}
	}
}

// isUpToDate reports whether a peer has the list, or has none and needs none.
func (p *replica) isUpToDate(l ConnList) bool {
	has, told := p.acked[resourceKey{l.Group, l.Resource}]
	return has == l.Seq || !told && len(l.Conns) == 0
}

// sendToPeer sends lists to a peer. If the peer does not accept them, because it is down or of an older version, the next
// tries come at growing intervals.
func (t *ConnReplicator) sendToPeer(ctx context.Context, p *replica, lists []ConnList) {
	for _, l := range lists {
		if _, err := transport.Call(ctx, t.Links, p.name, ConnListMethod, l, sendTimeout); err != nil {
			p.retryDelay = backoff.Policy{Initial: initialSendRetryDelay, Max: maxSendRetryDelay}.Next(p.retryDelay)
			p.retryAt = t.Clock().Add(p.retryDelay)
			t.Log.Debug("telling of connections", "peer", p.name, "group", l.Group, "err", err)
			return
		}
		if p.conn == nil {
			p.conn = t.Links.Conn(p.name)
		}
		p.acked[resourceKey{l.Group, l.Resource}], p.retryDelay = l.Seq, 0
	}
}
