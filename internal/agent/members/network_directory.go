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

	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/internal/gossip"
	"hacluster/internal/identity"
	"hacluster/internal/transport"
	"hacluster/raft"
)

// Directory knows the other nodes and their addresses: from the state, from gossip, and from the list that this node
// kept in its last run.
type Directory struct {
	IPs   []netip.Addr           // of this node, at which it listens
	Guest func(node string) bool // a member that the state does not have yet; nil: there is none

	cfg    config.Node
	id     identity.Identity
	log    *slog.Logger
	saved  identity.Peers
	hosts  *transport.Hosts
	raft   atomic.Pointer[raft.Raft] // nil until Raft is open; questions may come before
	gossip atomic.Pointer[gossip.Membership]
}

// OpenDirectory reads the kept list. A damaged one is like none: the log has the nodes, too, and the list is written
// anew.
func OpenDirectory(cfg config.Node, id identity.Identity, log *slog.Logger) *Directory {
	saved, err := identity.LoadPeers(cfg.DataDir)
	if err != nil {
		log.Warn("the kept list of nodes cannot be used", "err", err)
	}
	d := &Directory{cfg: cfg, id: id, log: log, saved: saved, hosts: transport.NewHosts(saved.IPs)}
	for _, text := range cfg.Addresses {
		if a, err := netip.ParseAddr(text); err == nil {
			d.IPs = append(d.IPs, a.Unmap().WithZone(""))
		}
	}
	return d
}

// SavedIndex is the entry of the log by which the kept list was made: that of this node's admission, or a later one.
func (d *Directory) SavedIndex() uint64 { return d.saved.Index }

// SetRaft makes the directory use the state as well.
func (d *Directory) SetRaft(r *raft.Raft) { d.raft.Store(r) }

// StartGossip joins the gossip of the cluster, once the cluster port is open. It calls news when Members has changed.
func (d *Directory) StartGossip(version string, key []byte, onChange func()) error {
	first := d.localAddresses()[0]
	ip, _, _ := net.SplitHostPort(cmp.Or(d.hosts.IP(first), first))
	m, err := gossip.Open(gossip.Config{Name: d.cfg.Name, Role: d.cfg.Role, Version: version,
		Port: d.cfg.GossipPort, Key: key, Advertise: []string{ip}, Addresses: d.localAddresses(), Join: d.gossipSeeds, Changed: onChange,
		Log: d.log})
	if err == nil {
		d.gossip.Store(m)
	}
	return err
}

// Rekey switches gossip to another key.
func (d *Directory) Rekey(key []byte) error { return d.gossip.Load().Rekey(key) }

// StopGossip ends gossip; with notice it reports to the others that this node ends in order. A second call does nothing.
func (d *Directory) StopGossip(graceful bool) error {
	if m := d.gossip.Load(); m != nil {
		return m.Close(graceful)
	}
	return nil
}

// GossipMembers are the members that gossip knows: hints only.
func (d *Directory) GossipMembers() []gossip.Member {
	if m := d.gossip.Load(); m != nil {
		return m.Members()
	}
	return nil
}

// localAddresses are this node's addresses, with the port of the cluster.
func (d *Directory) localAddresses() (out []string) {
	for _, a := range d.cfg.Addresses {
		out = append(out, net.JoinHostPort(a, strconv.Itoa(d.cfg.Port)))
	}
	return out
}

// gossipSeeds are the addresses at which other nodes gossip.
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

// State is the newest state, the zero State before Raft is open.
func (d *Directory) State() cluster.State {
	if r := d.raft.Load(); r != nil {
		return r.State()
	}
	return cluster.State{}
}

// Known is the newest list of members that this node has. A new node has only the list from its join, until it has the
// log up to that point.
func (d *Directory) Known() cluster.State {
	var st cluster.State
	if r := d.raft.Load(); r != nil {
		st = r.Known()
	}
	if st.Index < d.saved.Index {
		st = cluster.State{Index: d.saved.Index, Nodes: d.saved.Nodes}
	}
	return st
}

// IsWitness reports whether a node votes and never leads. Who is not known as a member has no more rights: a witness that
// is being removed, or that this node does not know yet.
func (d *Directory) IsWitness(node string) bool {
	if node == d.id.Name {
		return d.id.Role == cluster.RoleWitness
	}
	if n, known := d.Known().Nodes[node]; known {
		return n.Role == cluster.RoleWitness
	}
	return d.Guest == nil || !d.Guest(node)
}

// OtherNodes are the other members.
func (d *Directory) OtherNodes() (out []string) {
	for node := range d.State().Nodes {
		if node != d.id.Name {
			out = append(out, node)
		}
	}
	return out
}

// Resolve finds a node's addresses: from the state, from gossip, and from the kept list while the state is older.
func (d *Directory) Resolve(node string) []string {
	st := d.State()
	out := slices.Clone(st.Nodes[node].Addresses)
	for _, m := range d.GossipMembers() {
		if m.Name == node && config.CheckAddresses(m.Addresses) == nil { // they are sent in clear text, to where they lead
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

// RecordedAddresses are the addresses of a node in the state. Unlike those of gossip, no other node can have made them up.
func (d *Directory) RecordedAddresses(node string) []string { return d.Known().Nodes[node].Addresses }

// RelayTargets are the addresses of a node to which this one carries a connection of the caller. Those of gossip may lead by
// way of a thief. A stolen witness could name any address as its own, and reach what listens on this machine only.
func (d *Directory) RelayTargets(caller, node string) []string {
	if d.IsWitness(caller) && d.IsWitness(node) {
		return nil
	}
	return d.RecordedAddresses(node)
}

// IsClusterAddress reports whether an address is one of a node of the cluster, or of this machine itself.
func (d *Directory) IsClusterAddress(a netip.Addr) bool {
	if a.IsLoopback() {
		return true
	}
	for _, nodes := range []map[string]cluster.NodeState{d.State().Nodes, d.saved.Nodes} {
		for _, node := range nodes {
			for _, text := range node.Addresses {
				at, err := netip.ParseAddrPort(cmp.Or(d.hosts.IP(text), text))
				if err == nil && at.Addr().Unmap().WithZone("") == a {
					return true
				}
			}
		}
	}
	return false
}

// PersistPeers writes the other nodes to disk. The next start needs them: the state may be empty until a leader responds, the
// founder never received a list, and a node with a damaged store must know whom to ask.
func (d *Directory) PersistPeers(ctx context.Context) {
	last, r := d.saved, d.raft.Load()
	for ctx.Err() == nil {
		changed := r.Changed()
		st := r.State()
		next := d.peers(st)
		same := reflect.DeepEqual(next.Nodes, last.Nodes) && maps.Equal(next.IPs, last.IPs)
		if st.Index >= d.saved.Index && len(next.Nodes) > 0 && !same {
			if err := identity.SavePeers(d.cfg.DataDir, next); err != nil {
				d.log.Warn("keeping the list of nodes", "err", err)
			}
			last = next
		}
		select {
		case <-ctx.Done():
		case <-changed:
		case <-d.hosts.News():
		}
	}
}

// peers is what is kept of a state: where the other nodes are.
func (d *Directory) peers(st cluster.State) identity.Peers {
	next := identity.Peers{Index: st.Index, Nodes: maps.Clone(st.Nodes), IPs: map[string]string{}}
	delete(next.Nodes, d.id.Name)
	addresses := d.localAddresses()
	for name, node := range next.Nodes {
		node.Lost, node.Admin = false, "" // only where it is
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
