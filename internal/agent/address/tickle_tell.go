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
	// lookEvery is between two checks of the connections of the addresses that are here, at least. Who has connected since
	// the last one waits for a timeout of his own when this node is lost: a browser for minutes.
	lookEvery   = 250 * time.Millisecond
	lookShare   = 20               // a slow check is made less often: it takes one part in so many of the time at most
	lookFailed  = 30 * time.Second // until the next check after an error
	tellTimeout = 2 * time.Second  // for a peer to accept one list
	tellPause   = time.Second      // after a peer did not accept it; doubled each time
	tellLongest = 4 * time.Second
)

var errNotOwner = errors.New("it does not own the group")

// key names a resource.
type key struct{ group, resource string }

// ConfigOfTickle of a Teller. All of it is required.
type ConfigOfTickle struct {
	Node  string // this one
	Boot  string // names this process
	State func() cluster.State
	Conns *conns.Table
	Clock clock.Clock
	Log   *slog.Logger
	// Links are not those of the leases: a list is long, and a slow peer must not delay a heartbeat.
	Links *transport.Client
}

// Teller sends the connections of this node's addresses to their possible next owners, and keeps the lists of other
// nodes; in memory only.
type Teller struct {
	ConfigOfTickle
	tasks sync.WaitGroup // lists in flight
	peers map[string]*tellee
	of    map[key]*telling
	wake  chan struct{} // signaled when this node gets its first address

	mu    sync.Mutex
	held  []heldAddress
	known map[key]*knownList
}

// NewOfTickle makes a Teller without any list.
func NewOfTickle(c ConfigOfTickle) *Teller {
	return &Teller{ConfigOfTickle: c, peers: map[string]*tellee{}, of: map[key]*telling{},
		known: map[key]*knownList{}, wake: make(chan struct{}, 1)}
}

// telling is the list of one address that this node sends. Only the loop uses it.
type telling struct {
	ages conns.AgeTracker
	list List // Seq 0: nothing was found yet
}

// tellee is a peer that receives lists.
type tellee struct {
	name string
	busy atomic.Bool // a goroutine sends to it; the other fields belong to that goroutine then

	conn  net.Conn       // the connection of the lists in has: only the process at its other end has them
	has   map[key]uint64 // Seq
	next  time.Time      // not before
	pause time.Duration
}

// Run sends the connections to the others while an address is online on this node.
func (t *Teller) Run(ctx context.Context) {
	defer func() {
		t.Links.Close()
		t.tasks.Wait()
	}()
	for ctx.Err() == nil {
		t.mu.Lock()
		held := t.held
		t.mu.Unlock()
		wait := t.look(ctx, held)
		if len(held) == 0 { // a standby or a witness has nothing to poll
			select {
			case <-ctx.Done():
			case <-t.wake:
			}
		}
		clock.Sleep(ctx, wait)
	}
}

// look asks the kernel once and sends the changes. It returns the wait until the next check.
func (t *Teller) look(ctx context.Context, held []heldAddress) time.Duration {
	maps.DeleteFunc(t.of, func(k key, one *telling) bool {
		return !slices.ContainsFunc(held, func(h heldAddress) bool {
			return h.key == k && h.epoch == one.list.Epoch && h.addr.String() == one.list.Address
		})
	})
	if len(held) == 0 {
		return lookEvery
	}
	addrs := make([]netip.Addr, len(held))
	for i, h := range held {
		addrs[i] = h.addr
	}
	begun := time.Now()
	found, err := t.Conns.Waiting(addrs)
	if err != nil {
		t.Log.Warn("listing connections for the case that this node is lost", "err", err)
		return lookFailed
	}
	for _, h := range held {
		t.note(h, found[h.addr])
	}
	took := time.Since(begun)
	t.tell(ctx)
	return max(lookEvery, lookShare*took)
}

// note makes a list of the connections found, if they have changed.
func (t *Teller) note(h heldAddress, found []conns.Waiting) {
	one := t.of[h.key]
	if one == nil {
		one = &telling{list: List{Group: h.group, Resource: h.resource, Address: h.addr.String(),
			Epoch: h.epoch, Boot: t.Boot}}
		t.of[h.key] = one
	}
	found = slices.DeleteFunc(found, func(w conns.Waiting) bool { return !tickleable(w.Conn) })
	if b := packConns(one.ages.Newest(found)); !bytes.Equal(b, one.list.Conns) {
		one.list.Conns = b
		one.list.Seq = uint64(t.Clock().UnixNano()) // also higher than in the lists of an address that began anew
	}
}

// tell sends each peer the lists that it lacks, to all peers at the same time.
func (t *Teller) tell(ctx context.Context) {
	st, now := t.State(), t.Clock()
	lists := map[string][]List{} // by peer
	for _, one := range t.of {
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
			p = &tellee{name: to}
			t.peers[to] = p
		}
		if p.busy.Load() || now.Before(p.next) {
			continue
		}
		//safeguard:tickle-told-once
		if p.conn == nil || t.Links.Conn(to) != p.conn {
			p.conn, p.has = nil, map[key]uint64{}
		}
		if all = slices.DeleteFunc(all, p.knows); len(all) > 0 {
			p.busy.Store(true)
			t.tasks.Go(func() {
				defer p.busy.Store(false)
				t.tellOne(ctx, p, all)
			})
		}
	}
}

// knows reports whether a peer has the list, or has none and needs none.
func (p *tellee) knows(l List) bool {
	has, told := p.has[key{l.Group, l.Resource}]
	return has == l.Seq || !told && len(l.Conns) == 0
}

// tellOne sends lists to a peer. If the peer does not accept them, because it is down or of an older version, the next
// tries come at growing intervals.
func (t *Teller) tellOne(ctx context.Context, p *tellee, lists []List) {
	for _, l := range lists {
		if _, err := transport.Call(ctx, t.Links, p.name, Ask, l, tellTimeout); err != nil {
			p.pause = backoff.Policy{Initial: tellPause, Max: tellLongest}.Next(p.pause)
			p.next = t.Clock().Add(p.pause)
			t.Log.Debug("telling of connections", "peer", p.name, "group", l.Group, "err", err)
			return
		}
		if p.conn == nil {
			p.conn = t.Links.Conn(p.name)
		}
		p.has[key{l.Group, l.Resource}], p.pause = l.Seq, 0
	}
}
