package members

import (
	"cmp"
	"context"
	"log/slog"
	"maps"
	"net"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"sync/atomic"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/peer/gossip"
	"hacluster/internal/peer/identity"
	"hacluster/internal/peer/transport"
	"hacluster/raft"
)

// GuestList knows the members that are not in this node's state yet. *Authorizer implements it.
type GuestList interface {
	IsGuest(node string) bool
}

// Directory knows the other nodes and their addresses. Its sources are the replicated state, gossip, and the
// peer list that the previous process saved.
type Directory struct {
	IPs    []netip.Addr // the IP addresses at which this node listens
	Guests GuestList    // optional

	cfg    config.Node
	id     identity.Identity
	log    *slog.Logger
	saved  identity.Peers
	hosts  *transport.HostCache
	raft   atomic.Pointer[raft.Raft] // nil until SetRaft; connections may arrive before that
	gossip atomic.Pointer[gossip.Membership]

	lastHeld atomic.Pointer[[]netip.Addr] // see identity.Peers.Held
}

// OpenDirectory loads the saved peer list. A damaged list is treated as empty: the log also has the nodes,
// and PersistPeers writes the list again.
func OpenDirectory(cfg config.Node, id identity.Identity, log *slog.Logger) *Directory {
	saved, err := identity.LoadPeers(cfg.DataDir)
	if err != nil {
		log.Warn("failed to load the saved list of nodes; ignoring it", "err", err)
	}
	d := &Directory{cfg: cfg, id: id, log: log, saved: saved, hosts: transport.NewHostCache(saved.IPs)}
	d.lastHeld.Store(&saved.Held)
	for _, text := range cfg.Addresses {
		if a, err := netip.ParseAddr(text); err == nil {
			d.IPs = append(d.IPs, a.Unmap().WithZone(""))
		}
	}
	return d
}

// SavedIndex returns the Raft index of the saved peer list. It is at least the index of this node's
// admission.
func (d *Directory) SavedIndex() uint64 { return d.saved.Index }

// SetRaft adds the replicated state as a source. Raft is opened later than the Directory because it needs the
// network.
func (d *Directory) SetRaft(r *raft.Raft) { d.raft.Store(r) }

// StartGossip joins the cluster's gossip. The cluster port must be open. onChange is called when the result
// of GossipMembers changes.
func (d *Directory) StartGossip(version string, key []byte, onChange func()) error {
	first := d.localAddresses()[0]
	ip, _, _ := net.SplitHostPort(cmp.Or(d.hosts.IP(first), first))
	m, err := gossip.Open(gossip.Config{
		Name:      d.cfg.Name,
		Role:      d.cfg.Role,
		Version:   version,
		Port:      d.cfg.GossipPort,
		Key:       key,
		Advertise: []string{ip},
		Addresses: d.localAddresses(),
		Seeds:     d.gossipSeeds,
		OnChange:  onChange,
		Log:       d.log,
	})
	if err == nil {
		d.gossip.Store(m)
	}
	return err
}

// Rekey switches gossip to another key.
func (d *Directory) Rekey(key []byte) error { return d.gossip.Load().Rekey(key) }

// StopGossip stops gossiping. If graceful is true, it announces the shutdown first. A second call does
// nothing.
func (d *Directory) StopGossip(graceful bool) error {
	if m := d.gossip.Load(); m != nil {
		return m.Close(graceful)
	}
	return nil
}

// GossipMembers returns the nodes known to gossip. The result is only a hint, because any node can forge it.
func (d *Directory) GossipMembers() []gossip.Member {
	if m := d.gossip.Load(); m != nil {
		return m.Members()
	}
	return nil
}

// localAddresses returns the addresses of this node's cluster port, as HOST:PORT.
func (d *Directory) localAddresses() (out []string) {
	for _, a := range d.cfg.Addresses {
		out = append(out, net.JoinHostPort(a, strconv.Itoa(d.cfg.Port)))
	}
	return out
}

// gossipSeeds returns the gossip addresses of the other nodes.
func (d *Directory) gossipSeeds() []string {
	var out []string
	for name, node := range d.State().Nodes {
		if name != d.id.Name {
			out = append(out, node.Gossip...)
		}
	}
	if len(out) == 0 {
		for _, node := range d.saved.Nodes {
			out = append(out, node.Gossip...)
		}
	}
	return out
}

// State returns the latest applied state, or the zero State before SetRaft.
func (d *Directory) State() cluster.State {
	if r := d.raft.Load(); r != nil {
		return r.State()
	}
	return cluster.State{}
}

// MembershipState returns the latest membership that this node has, including log entries that it has not applied yet.
// Until its log reaches the saved peer list, as on a new node, the result holds only that list.
func (d *Directory) MembershipState() cluster.State {
	var st cluster.State
	if r := d.raft.Load(); r != nil {
		st = r.MembershipState()
	}
	if st.Index < d.saved.Index {
		st = cluster.State{Index: d.saved.Index, Nodes: d.saved.Nodes}
	}
	return st
}

// IsWitness reports whether a node has only the rights of a witness. This is also true for unknown nodes, so
// that a witness gains no rights while it is being removed or before this node has learned of it.
func (d *Directory) IsWitness(node string) bool {
	if node == d.id.Name {
		return d.id.Role == cluster.RoleWitness
	}
	if n, known := d.MembershipState().Nodes[node]; known {
		return n.Role == cluster.RoleWitness
	}
	return d.Guests == nil || !d.Guests.IsGuest(node)
}

// OtherNodes returns the names of all other nodes, including witnesses, in no particular order.
func (d *Directory) OtherNodes() (out []string) {
	for node := range d.State().Nodes {
		if node != d.id.Name {
			out = append(out, node)
		}
	}
	return out
}

// Resolve returns the addresses at which to try a node: those in the state, then those from gossip, and then
// the saved ones if the state is older or has none.
func (d *Directory) Resolve(node string) []string {
	st := d.State()
	out := slices.Clone(st.Nodes[node].Addresses)
	for _, m := range d.GossipMembers() {
		// validated because they are sent in clear text to the host that they name
		if m.Name == node && config.CheckAddresses(m.Addresses) == nil {
			out = append(out, m.Addresses...)
		}
	}
	if st.Index < d.saved.Index || len(st.Nodes[node].Addresses) == 0 {
		out = append(out, d.saved.Nodes[node].Addresses...)
	}
	var unique []string
	for _, a := range out {
		if !slices.Contains(unique, a) {
			unique = append(unique, a)
		}
	}
	return unique
}

// RecordedAddresses returns the addresses of a node in the state. Unlike gossip, other nodes cannot forge
// them.
func (d *Directory) RecordedAddresses(node string) []string {
	return d.MembershipState().Nodes[node].Addresses
}

// RelayTargets returns the addresses of node to which this node relays connections for caller.
//
// Addresses from gossip are excluded, because they may lead to an attacker. Nothing is relayed from a witness
// to a witness: a stolen one could claim any address, and so reach services that listen only on this machine.
func (d *Directory) RelayTargets(caller, node string) []string {
	if d.IsWitness(caller) && d.IsWitness(node) {
		return nil
	}
	return d.RecordedAddresses(node)
}

// IsClusterAddress reports whether an address is a loopback address or belongs to a node of the cluster.
func (d *Directory) IsClusterAddress(a netip.Addr) bool {
	if a.IsLoopback() {
		return true
	}
	for _, nodes := range []map[string]cluster.NodeState{d.State().Nodes, d.saved.Nodes} {
		for _, node := range nodes {
			for _, text := range node.Addresses {
				if ip := d.ipOf(text); ip.IsValid() && ip == a {
					return true
				}
			}
		}
	}
	return false
}

// PersistPeers saves the peer list whenever it changes, until ctx is canceled. The next start needs the list:
// the state may be empty until a leader responds, and a node with a damaged store must know which nodes to
// contact.
func (d *Directory) PersistPeers(ctx context.Context) {
	r := d.raft.Load()
	last := d.saved
	for ctx.Err() == nil {
		changed := r.Changed()
		st := r.State()
		next := d.peers(st)
		same := reflect.DeepEqual(next.Nodes, last.Nodes) && maps.Equal(next.IPs, last.IPs) && slices.Equal(next.Held, last.Held)
		if st.Index >= d.saved.Index && len(next.Nodes) > 0 && !same {
			d.lastHeld.Store(&next.Held)
			if err := identity.SavePeers(d.cfg.DataDir, next); err != nil {
				d.log.Warn("failed to save the list of nodes; it will be retried at the next change", "err", err)
			} else {
				last = next
			}
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-d.hosts.Changed():
		}
	}
}

// peers returns the peer list for a state, including the IP addresses that host names last resolved to.
func (d *Directory) peers(st cluster.State) identity.Peers {
	next := identity.Peers{Index: st.Index, Nodes: maps.Clone(st.Nodes), IPs: map[string]string{}}
	delete(next.Nodes, d.id.Name)
	if next.Held = d.heldIPs(st); next.Held == nil {
		next.Held = *d.lastHeld.Load()
	}
	addresses := d.localAddresses()
	for name, node := range next.Nodes {
		node.Lost, node.Admin = false, "" // a change of status should not cause a write
		next.Nodes[name] = node
		addresses = append(addresses, node.Addresses...)
	}
	for _, a := range addresses {
		if ip := d.hosts.IP(a); ip != "" {
			next.IPs[a] = ip
		}
	}
	return next
}

// FirstIP returns the first of IPs, or the zero address if this node is configured with host names only.
func (d *Directory) FirstIP() netip.Addr {
	if len(d.IPs) == 0 {
		return netip.Addr{}
	}
	return d.IPs[0]
}
