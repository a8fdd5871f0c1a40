// Package gossip lists the running nodes, their addresses and versions: hints for status, discovery and joining.
// No decision depends on it; DESIGN.md says why.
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

	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/text"
)

const (
	keySize      = 32 // AES-256
	minJoinDelay = time.Second
	maxJoinDelay = 30 * time.Second
	tcpTimeout   = 2 * time.Second // of one TCP exchange with a peer
	leaveTimeout = time.Second
	maxMembers   = 1024 // kept; more than any cluster has
)

// Intervals of the gossip while nothing changes; DESIGN.md explains them.
const (
	gossipInterval = time.Second     // of messages that were not sent at once, nor with a probe
	probeInterval  = 2 * time.Second // of one node
	// times probeInterval, until a node that does not respond counts as gone; grows with the logarithm of the cluster
	suspicionMultiplier = 2
	flushFanout         = 3 // nodes that are notified at once
	leaveFlushInterval  = 50 * time.Millisecond
)

// Config is what Open needs; all fields are required unless marked.
type Config struct {
	Name    string
	Role    cluster.Role
	Version string
	Port    int    // UDP and TCP; 0: any, for tests
	Key     []byte // 32 bytes; a node with another key cannot take part
	// IPs or host names of this node in order of preference; the first that resolves is announced
	Advertise []string
	Addresses []string        // host:port of the cluster port, announced to others
	Seeds     func() []string // optional: host:port (gossip) of known peers, called before every attempt
	OnChange  func()          // optional: the list has changed; called from one goroutine, may call Members
	Log       *slog.Logger    // optional

	testTransport transport // optional, for tests: instead of the network
}

// Member is what is known of a node.
type Member struct {
	Name      string
	Role      cluster.Role // empty: it sent metadata that this version cannot read
	Version   string
	Addresses []string // host:port of its cluster port
	Alive     bool     // by gossip; false: it was a member and is gone
}

// Membership is this node's part in the gossip.
type Membership struct {
	cfg  Config
	list *memberlist.Memberlist
	keys *memberlist.Keyring
	log  *slog.Logger
	meta []byte

	conflictLogLimiter text.LogLimiter // of the log

	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup
	wake   chan struct{} // room for one

	mu          sync.Mutex
	members     map[string]Member
	aliveByAddr map[string]string // alive members' gossip address -> name

	closeOnce sync.Once
	closeErr  error
}

// Open starts the gossip. It does not wait for peers: it looks for them until Close.
func Open(cfg Config) (*Membership, error) {
	if len(cfg.Key) != keySize {
		return nil, fmt.Errorf("the gossip key has %d bytes, wanted %d: "+
			"use the key file that `hactl init` or `hactl join` wrote", len(cfg.Key), keySize)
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

// startMemberlist opens the port and starts the library.
func (m *Membership) startMemberlist(advertise netip.Addr) (err error) {
	c := memberlist.DefaultLANConfig()
	c.Name = m.cfg.Name
	if m.keys, err = memberlist.NewKeyring(nil, slices.Clone(m.cfg.Key)); err != nil {
		return err
	}
	c.Keyring = m.keys
	c.TCPTimeout = tcpTimeout
	c.GossipInterval, c.ProbeInterval, c.SuspicionMult = gossipInterval, probeInterval, suspicionMultiplier
	c.EnableCompression = false // messages are small; one decoder less that reads foreign bytes
	// A node that returns at another address announces that once. If it is refused, it is not found for half a minute.
	c.DeadNodeReclaimTime = time.Nanosecond
	c.Logger = log.New(&logWriter{log: m.log}, "", 0)
	c.Delegate, c.Events, c.Conflict, c.Alive = (*delegate)(m), (*delegate)(m), (*delegate)(m), (*delegate)(m)
	t := m.cfg.testTransport
	if t == nil {
		if t, err = listen(m.cfg.Port, c.Logger); err != nil {
			return err
		}
	}
	t = newGuardedTransport(t)
	c.Transport, c.BindPort = t, t.GetAutoBindPort()
	c.AdvertiseAddr, c.AdvertisePort = advertise.String(), c.BindPort
	if m.list, err = memberlist.Create(c); err != nil {
		return errors.Join(err, t.Shutdown())
	}
	return nil
}

// firstIP is the first address that is an IP, or resolves to one.
func firstIP(ctx context.Context, addrs []string) (netip.Addr, error) {
	if len(addrs) == 0 {
		return netip.Addr{}, errors.New("gossip: this node has no address to tell to others")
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
	return netip.Addr{}, fmt.Errorf("gossip: no address resolves: %w", errors.Join(errs...))
}

// Addr is the gossip address that is announced to others.
func (m *Membership) Addr() string {
	n := m.list.LocalNode()
	return net.JoinHostPort(n.Addr.String(), strconv.Itoa(int(n.Port)))
}

// oldKeyGracePeriod is how long the former key is accepted: until every running node has the new one.
const oldKeyGracePeriod = time.Minute

// Rekey sends with another key from now on. Nodes without that key receive nothing from this one meanwhile.
func (m *Membership) Rekey(key []byte) error {
	oldKey := m.keys.GetPrimaryKey()
	if err := m.keys.AddKey(key); err != nil {
		return fmt.Errorf("taking up the new gossip key: %w", err)
	}
	if err := m.keys.UseKey(key); err != nil {
		return fmt.Errorf("taking up the new gossip key: %w", err)
	}
	time.AfterFunc(oldKeyGracePeriod, func() { m.keys.RemoveKey(oldKey) }) // refused if it is in use again
	return nil
}

// Members returns all nodes known since Open, including this one, by name.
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

// Close ends the gossip and waits for it; with leave the others are notified that this node leaves in order.
func (m *Membership) Close(leave bool) error {
	m.closeOnce.Do(func() {
		m.cancel()
		var errs []error
		if leave {
			if err := m.leave(); err != nil {
				errs = append(errs, fmt.Errorf("leaving the gossip: %w", err))
			}
		}
		if err := m.list.Shutdown(); err != nil {
			errs = append(errs, fmt.Errorf("closing the gossip port: %w", err))
		}
		m.wg.Wait()
		m.closeErr = errors.Join(errs...)
	})
	return m.closeErr
}

// leave notifies the others directly, because the gossip is slow.
func (m *Membership) leave() error {
	left := make(chan error, 1)
	m.wg.Go(func() { left <- m.list.Leave(leaveTimeout) })
	for {
		select {
		case err := <-left:
			time.Sleep(leaveFlushInterval) // for the answers to the last pings, which Close would wait for in vain
			return err
		case <-time.After(leaveFlushInterval):
			m.flushBroadcasts()
		}
	}
}

// flushBroadcasts sends pending messages to a few nodes at once: memberlist adds them to any ping.
func (m *Membership) flushBroadcasts() {
	m.mu.Lock()
	defer m.mu.Unlock()
	left := flushFanout
	for addr, name := range m.aliveByAddr { // in any order
		to, err := netip.ParseAddrPort(addr)
		if name == m.cfg.Name || err != nil {
			continue
		}
		if left--; left < 0 {
			return
		}
		m.wg.Go(func() {
			if _, err := m.list.Ping(name, net.UDPAddrFromAddrPort(to)); err != nil {
				m.log.Debug("gossip: telling a node", "node", name, "err", err)
			}
		})
	}
}

// notifyLoop calls Changed outside of memberlist's locks, and forwards the change.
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

// joinLoop calls known peers that are not in the list. It runs until Close: after a long partition each half has
// forgotten the other, and gossip alone would not merge them.
func (m *Membership) joinLoop() {
	pause := minJoinDelay
	for {
		found := true
		for _, addr := range m.cfg.Seeds() {
			if m.ctx.Err() != nil {
				return
			}
			ip, err := m.resolveAddr(addr)
			if err == nil {
				if ip == m.Addr() || m.hasAliveMemberAt(ip) {
					continue
				}
				_, err = m.list.Join([]string{ip})
			}
			if err != nil {
				found = false
				m.log.Debug("gossip: peer does not answer", "addr", addr, "err", err)
			}
		}
		if pause = min(2*pause, maxJoinDelay); found {
			pause = maxJoinDelay
		}
		if !clock.Sleep(m.ctx, pause) {
			return
		}
	}
}

// resolveAddr turns a host name into an address.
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

// delegate is what memberlist calls; it holds its own lock then, so nothing here may call it back or block.
type delegate Membership

// NotifyAlive implements memberlist.AliveDelegate: anybody with the key can announce any number of nodes, and the
// library would keep and ping them all.
func (d *delegate) NotifyAlive(n *memberlist.Node) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if _, known := d.members[n.Name]; !known && (len(d.members) >= maxMembers || len(n.Name) > maxFieldLength) {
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
		d.log.Debug("gossip: metadata cannot be read", "node", n.Name, "err", err)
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
		d.log.Warn("gossip: two nodes have one name; give one of them another", "node", truncateForLog(existing.Name),
			"addr", truncateForLog(existing.Address()), "other", truncateForLog(other.Address()))
	}
}

// NodeMeta implements memberlist.Delegate.
func (d *delegate) NodeMeta(int) []byte { return d.meta }

// NotifyMsg implements memberlist.Delegate; nothing but membership is gossiped.
func (d *delegate) NotifyMsg([]byte) {}

// GetBroadcasts implements memberlist.Delegate.
func (d *delegate) GetBroadcasts(int, int) [][]byte { return nil }

// LocalState implements memberlist.Delegate.
func (d *delegate) LocalState(bool) []byte { return nil }

// MergeRemoteState implements memberlist.Delegate.
func (d *delegate) MergeRemoteState([]byte, bool) {}
