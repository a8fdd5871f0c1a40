package outside

import (
	"context"
	"maps"
	"net"
	"net/netip"
	"runtime"
	"slices"
	"time"

	"hacluster/internal/core/cluster"
	"hacluster/vip"
	"hacluster/vip/conns"
)

// The checks from outside can be wrong: a firewall may admit only the load balancer. While they fail, and after
// a planned move, the owner therefore watches whether clients still connect.

// newClientPeriod is how long one connection counts. It can be long, because a watch ignores the connections from before
// the failure of the checks or the move.
const newClientPeriod = 5 * time.Minute

// isAdminPort reports whether a port is for remote administration. An administrator who logs in through the virtual IP to
// investigate an outage is not a client.
func isAdminPort(port uint16) bool {
	switch port {
	case 22: // SSH
		return true
	case 135, 445, 3389, 5985, 5986: // RPC, SMB, Remote Desktop and WinRM
		return runtime.GOOS == "windows"
	}
	return false
}

// A clientWatch compares successive lists of the connections to the virtual IPs of one group.
type clientWatch struct {
	epoch        uint64
	nodes        []netip.Addr        // the addresses of the cluster nodes
	known        map[conns.Conn]bool // nil before the first list
	lastClientAt time.Time
}

// HasNewClients returns the value of cluster.GroupReport.HasNewClients.
func (m *Monitor) HasNewClients(group string) bool {
	groups := m.withNewClients.Load()
	return groups != nil && (*groups)[group]
}

// watchClients lists the connections of each group that this node owns and that other nodes may not reach.
func (l *loop) watchClients(ctx context.Context, st cluster.State) {
	if l.plannedProbes == nil {
		return
	}
	previous, withNewClients := l.watches, map[string]bool{}
	l.watches = map[string]*clientWatch{}
	for _, g := range *l.plannedProbes {
		gs := st.Groups[g.group]
		isOnTrial := gs.Recovery.Trial.From != "" && gs.Phase == cluster.PhaseOwned
		if len(g.service) == 0 || st.Nodes[l.Node].Role == cluster.RoleWitness {
			continue
		}
		if gs.Owner != l.Node {
			l.noteLeftovers(g)
			continue
		}
		leftovers := l.leftovers[g.group]
		delete(l.leftovers, g.group)

		// The trial may end before the first check has timed out, and the clients that it has seen must still count then.
		w := previous[g.group]
		awaitsResult := w != nil && slices.ContainsFunc(l.observationsOfOthers(st, g.group), func(o cluster.Observation) bool {
			return o.Result == cluster.OutsidePending
		})
		if !isOnTrial && !awaitsResult && !l.mayChecksBeFailing(st, g.group) {
			continue
		}
		if w == nil || w.epoch != gs.Epoch {
			w = &clientWatch{epoch: gs.Epoch, nodes: l.nodeAddresses(ctx, st, g.group)}
			// A load balancer reconnects in the first moment after a move, and may then keep its connections for hours.
			if isOnTrial {
				w.known = leftovers
			}
		}
		l.watches[g.group] = w

		// Without a list there is no evidence of clients, and the checks from outside decide alone.
		if current, err := l.Connections(g.virtualIPs); err == nil {
			w.record(current, time.Now())
		}
		if time.Since(w.lastClientAt) < newClientPeriod {
			withNewClients[g.group] = true
		}
	}

	if old := l.withNewClients.Swap(&withNewClients); old != nil && !maps.Equal(*old, withNewClients) {
		l.OnChange()
	}
}

// noteLeftovers records the connections that are still open after a group has left this node. If the group returns soon,
// they do not prove that clients can connect.
func (l *loop) noteLeftovers(g groupProbes) {
	if l.leftovers[g.group] != nil {
		return
	}
	var w clientWatch
	current, _ := l.Connections(g.virtualIPs) // After an error, leftovers count as clients, which causes no move.
	w.record(current, time.Now())
	if l.leftovers == nil {
		l.leftovers = map[string]map[conns.Conn]bool{}
	}
	l.leftovers[g.group] = w.known
}

func (w *clientWatch) record(current []conns.Conn, now time.Time) {
	known := make(map[conns.Conn]bool, len(current))
	for _, c := range current {
		known[c] = true
		isFromNode := c.Remote.Addr() == c.Local.Addr() || slices.Contains(w.nodes, c.Remote.Addr())
		if w.known != nil && !w.known[c] && !isFromNode && !isAdminPort(c.Local.Port()) {
			w.lastClientAt = now
		}
	}
	w.known = known
}

// mayChecksBeFailing reports whether another node's check of a group's service address has stopped passing. Only voters
// receive reports, so any other node has to assume that.
func (l *loop) mayChecksBeFailing(st cluster.State, group string) bool {
	for _, o := range l.observationsOfOthers(st, group) {
		if o.Result == cluster.OutsideFailing || o.Result == cluster.OutsideFailed {
			return true
		}
	}
	return !slices.Contains(st.Voters.Names, l.Node)
}

// nodeAddresses returns the cluster addresses of all nodes, and the addresses that the members have reported for the
// networks of a group.
func (l *loop) nodeAddresses(ctx context.Context, st cluster.State, group string) (all []netip.Addr) {
	ctx, cancel := context.WithTimeout(ctx, retryInterval)
	defer cancel()
	for name, node := range st.Nodes {
		for _, address := range node.Addresses {
			host, _, _ := net.SplitHostPort(address)
			ips, _ := net.DefaultResolver.LookupNetIP(ctx, "ip", host) // A node that is taken for a client causes no move.
			for _, ip := range ips {
				all = append(all, ip.Unmap())
			}
		}
		for _, link := range l.ReportOf(name).Groups[group].Links {
			if peer, err := vip.ParsePeer(link); err == nil {
				all = append(all, peer.Address)
			}
		}
	}
	return all
}
