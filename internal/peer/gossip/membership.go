// Package gossip tracks which nodes are running, with their addresses and versions. The result is only a hint
// for status output, discovery and joining. No failover decision depends on it (see DESIGN.md).
package gossip

import (
	"context"
	"errors"
	"fmt"
	"log"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"hacluster/internal/base/backoff"
	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/core/cluster"
)

const (
	keySize      = 32 // AES-256
	minJoinDelay = 2 * time.Second
	maxJoinDelay = 30 * time.Second
	tcpTimeout   = 2 * time.Second // for one exchange with a peer
	leaveTimeout = time.Second
	maxMembers   = 1024 // limits memory; far above any real cluster size
)

// These settings keep the CPU usage of an idle cluster low (see DESIGN.md).
const (
	gossipInterval = time.Second     // for broadcasts that no ping has carried yet
	probeInterval  = 2 * time.Second // One node is probed per interval.
	// suspicionMultiplier is the number of probe intervals after which a suspected node is declared dead.
	// memberlist scales it with the logarithm of the cluster size.
	suspicionMultiplier = 2
	flushFanout         = 3 // number of nodes that receive a change immediately
	leaveFlushInterval  = 50 * time.Millisecond
)

// Config configures Open. Fields are required unless they are marked as optional.
type Config struct {
	Name    string
	Role    cluster.Role
	Version string
	Port    int    // for UDP and TCP; 0 selects a free port
	Key     []byte // the shared 32-byte encryption key
	// Advertise lists this node's IPs or host names. The first that resolves becomes its gossip address.
	Advertise []string
	Addresses []string        // host:port addresses of this node's cluster port
	Seeds     func() []string // optional; returns the gossip addresses (host:port) of known peers
	OnChange  func()          // optional; called from one goroutine after a change, and may call Members
	Log       *slog.Logger    // optional

	testTransport transport // replaces the network in tests
}

// Member describes a node as gossip sees it.
type Member struct {
	Name      string
	Role      cluster.Role // empty if the node's metadata could not be decoded
	Version   string
	Addresses []string // host:port addresses of the node's cluster port
	Alive     bool     // false if the node has left or is considered dead
}

// Membership runs the gossip protocol on this node.
type Membership struct {
	cfg  Config
	list *memberlist.Memberlist
	keys *memberlist.Keyring
	log  *slog.Logger
	meta []byte

	conflictLogLimiter text.LogLimiter

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	wake   chan struct{} // signals notifyLoop

	mu          sync.Mutex
	members     map[string]Member
	aliveByAddr map[string]string // names of live members, by gossip address

	closeOnce sync.Once
	closeErr  error
}

// Open starts gossiping. It does not wait for peers, but keeps trying to join them in the background until
// Close.
func Open(cfg Config) (*Membership, error) {
	if len(cfg.Key) != keySize {
		return nil, fmt.Errorf("the gossip key has %d bytes instead of %d. "+
			"Use the key file that `hactl init` or `hactl join` created", len(cfg.Key), keySize)
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	m := &Membership{cfg: cfg, log: cfg.Log, wake: make(chan struct{}, 1), members: map[string]Member{},
		aliveByAddr: map[string]string{}}
	var err error
	if m.meta, err = encodeMeta(metadata{Role: cfg.Role, Version: cfg.Version, Addresses: cfg.Addresses}); err != nil {
		return nil, err
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	advertise, err := firstIP(m.ctx, cfg.Advertise)
	if err != nil {
		m.cancel()
		return nil, err
	}
	if err := m.startMemberlist(advertise); err != nil {
		m.cancel()
		return nil, fmt.Errorf("opening the gossip port %d (UDP and TCP): %w", cfg.Port, err)
	}
	m.wg.Go(m.notifyLoop)
	if cfg.Seeds != nil {
		m.wg.Go(m.joinLoop)
	}
	return m, nil
}

// startMemberlist opens the gossip port and sets m.list and m.keys.
func (m *Membership) startMemberlist(advertise netip.Addr) (err error) {
	c := memberlist.DefaultLANConfig()
	c.Name = m.cfg.Name
	if m.keys, err = memberlist.NewKeyring(nil, slices.Clone(m.cfg.Key)); err != nil {
		return err
	}
	c.Keyring = m.keys
	c.TCPTimeout = tcpTimeout
	c.GossipInterval = gossipInterval
	c.ProbeInterval = probeInterval
	c.SuspicionMult = suspicionMultiplier
	c.EnableCompression = false // Messages are small, and a decompressor would add attack surface.
	// A node that returns at a new address announces it only once. Rejecting that would hide the node for 30
	// seconds.
	c.DeadNodeReclaimTime = time.Nanosecond
	c.Logger = log.New(&logWriter{log: m.log}, "", 0)
	callbacks := (*delegate)(m)
	c.Delegate = callbacks
	c.Events = callbacks
	c.Conflict = callbacks
	c.Alive = callbacks
	t := m.cfg.testTransport
	if t == nil {
		if t, err = listen(m.cfg.Port, c.Logger); err != nil {
			return err
		}
	}
	t = newGuardedTransport(t)
	c.Transport = t
	c.BindPort = t.GetAutoBindPort()
	c.AdvertiseAddr, c.AdvertisePort = advertise.String(), c.BindPort
	if m.list, err = memberlist.Create(c); err != nil {
		return errors.Join(err, t.Shutdown())
	}
	return nil
}

// firstIP returns the IP of the first entry of addrs that is an IP or resolves to one.
func firstIP(ctx context.Context, addrs []string) (netip.Addr, error) {
	if len(addrs) == 0 {
		return netip.Addr{}, errors.New("gossip: this node has no address to advertise")
	}
	ctx, cancel := context.WithTimeout(ctx, tcpTimeout)
	defer cancel()
	var errs []error
	for _, a := range addrs {
		if ip, err := netip.ParseAddr(a); err == nil {
			return ip.Unmap(), nil
		}
		ips, err := net.DefaultResolver.LookupNetIP(ctx, "ip", a)
		if err == nil && len(ips) > 0 {
			return ips[0].Unmap(), nil
		}
		errs = append(errs, err)
	}
	return netip.Addr{}, fmt.Errorf("gossip: failed to resolve any address of this node: %w", errors.Join(errs...))
}

// Addr returns the gossip address (IP:port) that this node advertises.
func (m *Membership) Addr() string {
	n := m.list.LocalNode()
	return net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
}

// oldKeyGracePeriod gives all running nodes time to switch to a new key.
const oldKeyGracePeriod = time.Minute

// Rekey encrypts all further messages with key, so nodes that do not have it yet cannot read them. The
// previous key is accepted for another minute.
func (m *Membership) Rekey(key []byte) error {
	oldKey := m.keys.GetPrimaryKey()
	if err := m.keys.AddKey(key); err != nil {
		return fmt.Errorf("installing the new gossip key: %w", err)
	}
	if err := m.keys.UseKey(key); err != nil {
		return fmt.Errorf("installing the new gossip key: %w", err)
	}
	time.AfterFunc(oldKeyGracePeriod, func() { m.keys.RemoveKey(oldKey) }) // This fails if oldKey is primary again.
	return nil
}

// Members returns all nodes seen since Open, including this one, sorted by name.
func (m *Membership) Members() []Member {
	m.mu.Lock()
	defer m.mu.Unlock()
	out := make([]Member, 0, len(m.members))
	for _, member := range m.members {
		member.Addresses = slices.Clone(member.Addresses)
		out = append(out, member)
	}
	slices.SortFunc(out, func(a, b Member) int { return strings.Compare(a.Name, b.Name) })
	return out
}

// Close stops gossiping and waits for the background goroutines. If leave is true, it first notifies the
// other nodes.
func (m *Membership) Close(leave bool) error {
	m.closeOnce.Do(func() {
		m.cancel()
		if leave {
			m.leave()
		}
		if err := m.list.Shutdown(); err != nil {
			m.closeErr = fmt.Errorf("closing the gossip port: %w", err)
		}
		m.wg.Wait()
	})
	return m.closeErr
}

// leave announces this node's departure without waiting for the next gossip interval. A busy machine may not send all
// repetitions of the message within leaveTimeout. That is harmless: one is enough, and probes also detect the departure.
func (m *Membership) leave() {
	left := make(chan error, 1)
	m.wg.Go(func() { left <- m.list.Leave(leaveTimeout) })
	for {
		select {
		case err := <-left:
			if err != nil {
				m.log.Debug("gossip: stopped announcing the shutdown", "err", err)
			}
			time.Sleep(leaveFlushInterval) // Receive the last acks, or Close would wait for the pings to time out.
			return
		case <-time.After(leaveFlushInterval):
			m.flushBroadcasts()
		}
	}
}

// flushBroadcasts pings a few arbitrary nodes, because memberlist attaches pending broadcasts to every ping.
func (m *Membership) flushBroadcasts() {
	m.mu.Lock()
	defer m.mu.Unlock()
	remaining := flushFanout
	for addr, name := range m.aliveByAddr {
		to, err := netip.ParseAddrPort(addr)
		if name == m.cfg.Name || err != nil {
			continue
		}
		if remaining == 0 {
			return
		}
		remaining--
		m.wg.Go(func() {
			if _, err := m.list.Ping(name, net.UDPAddrFromAddrPort(to)); err != nil {
				m.log.Debug("gossip: failed to send a message to a node", "node", name, "err", err)
			}
		})
	}
}

// notifyLoop calls OnChange outside of memberlist's locks and propagates each change immediately.
func (m *Membership) notifyLoop() {
	for {
		select {
		case <-m.wake:
			if m.cfg.OnChange != nil {
				m.cfg.OnChange()
			}
			m.flushBroadcasts()
		case <-m.ctx.Done():
			return
		}
	}
}

// joinLoop keeps joining seeds that are not live members. It runs until Close, because after a long partition
// each side has forgotten the other, and gossip alone would not merge them.
func (m *Membership) joinLoop() {
	delays := backoff.Policy{Initial: minJoinDelay, Max: maxJoinDelay}
	var delay time.Duration
	for m.ctx.Err() == nil {
		joinedAll := true
		for _, addr := range m.cfg.Seeds() {
			if m.ctx.Err() != nil {
				return
			}
			if err := m.joinSeed(addr); err != nil {
				joinedAll = false
				m.log.Debug("gossip: peer is unreachable", "addr", addr, "err", err)
			}
		}
		delay = delays.Next(delay)
		if joinedAll {
			delay = maxJoinDelay
		}
		clock.Sleep(m.ctx, delay)
	}
}

// joinSeed joins the node at addr, unless it is this node or already a live member.
func (m *Membership) joinSeed(addr string) error {
	resolved, err := m.resolveAddr(addr)
	if err != nil {
		return err
	}
	if resolved == m.Addr() || m.hasAliveMemberAt(resolved) {
		return nil
	}
	_, err = m.list.Join([]string{resolved})
	return err
}

// resolveAddr converts host:port to IP:port.
func (m *Membership) resolveAddr(addr string) (string, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return "", err
	}
	ip, err := firstIP(m.ctx, []string{host})
	if err != nil {
		return "", err
	}
	return net.JoinHostPort(ip.String(), port), nil
}

func (m *Membership) hasAliveMemberAt(addr string) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	_, ok := m.aliveByAddr[addr]
	return ok
}

// delegate keeps memberlist's callbacks out of the exported methods of Membership. memberlist holds its lock
// during a callback, so callbacks must not block or call memberlist.
type delegate Membership

// NotifyAlive implements memberlist.AliveDelegate. It limits new nodes, because anyone with the key can
// announce any number of them, and memberlist would store and probe them all.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.members[n.Name]; known {
		return nil
	}
	if len(d.members) >= maxMembers || len(n.Name) > maxFieldLength {
		return errLimitExceeded
	}
	return nil
}

// NotifyJoin implements memberlist.EventDelegate.
func (d *delegate) NotifyJoin(n *memberlist.Node) { d.record(n, true) }

// NotifyUpdate implements memberlist.EventDelegate.
func (d *delegate) NotifyUpdate(n *memberlist.Node) { d.record(n, true) }

// NotifyLeave implements memberlist.EventDelegate.
func (d *delegate) NotifyLeave(n *memberlist.Node) { d.record(n, false) }

func (d *delegate) record(n *memberlist.Node, alive bool) {
	member := Member{Name: n.Name, Alive: alive}
	if md, err := decodeMeta(n.Meta); err == nil {
		member.Role, member.Version, member.Addresses = md.Role, md.Version, md.Addresses
	} else if len(n.Meta) > 0 {
		d.log.Debug("gossip: failed to decode metadata", "node", n.Name, "err", err)
	}
	d.mu.Lock()
	if _, known := d.members[n.Name]; known || len(d.members) < maxMembers {
		d.members[n.Name] = member
	}
	for addr, name := range d.aliveByAddr {
		if name == n.Name {
			delete(d.aliveByAddr, addr)
		}
	}
	if alive {
		d.aliveByAddr[n.Address()] = n.Name
	}
	d.mu.Unlock()
	clock.Wake(d.wake)
}

// NotifyConflict implements memberlist.ConflictDelegate.
func (d *delegate) NotifyConflict(existing, other *memberlist.Node) {
	if _, allowed := d.conflictLogLimiter.Allow("", time.Now()); allowed {
		d.log.Warn("gossip: two nodes have the same name; rename one of them", "node", truncateForLog(existing.Name),
			"addr", truncateForLog(existing.Address()), "other", truncateForLog(other.Address()))
	}
}

// NodeMeta implements memberlist.Delegate.
func (d *delegate) NodeMeta(int) []byte { return d.meta }

// NotifyMsg implements memberlist.Delegate. This package sends no user messages.
func (d *delegate) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (d *delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (d *delegate) MergeRemoteState([]byte, bool) {}
