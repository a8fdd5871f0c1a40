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
	nodes        []netip.Addr         // the addresses of the cluster nodes
	first, known map[conns.Conn]bool  // the first and the latest list; nil before the first one
	listedAt     time.Time            // when the latest list was requested
	isHolding    bool                 // connections were held between the latest two lists
	lastClientAt map[uint16]time.Time // by local port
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
	closed := l.takeClosed()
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
				w.first, w.known = leftovers, leftovers
			}
		}
		l.watches[g.group] = w

		// Without a list there is no evidence of clients, and the checks from outside decide alone.
		previousList := w.listedAt
		w.listedAt = time.Now()
		current, err := l.Connections(g.virtualIPs)

		// While clients wait for a start, had accepts their connections, which says nothing about the service. Afterwards it
		// resets each one that the service refuses, so a connection that is still open then shows a served client.
		wasHolding := w.isHolding
		w.isHolding = slices.ContainsFunc(g.virtualIPs, func(vip netip.Addr) bool { return l.LastHeld(vip).After(previousList) })
		switch {
		case err != nil || w.isHolding:
		case wasHolding:
			w.record(current, nil, time.Now())
		default:
			w.record(current, slices.DeleteFunc(slices.Clone(closed), g.isOtherAddress), time.Now())
		}

		// A browser on another port must not prevent the undo of a move. Otherwise that port may serve a proxy outside the group.
		var ports []uint16
		if isOnTrial {
			ports = g.findFailingPorts(l.observationsOfOthers(st, g.group))
		}
		if w.hasNewClient(ports) {
			withNewClients[g.group] = true
		}
	}

	if len(l.watches) == 0 {
		l.stopWatchingClosed()
	} else if l.closed == nil {
		l.closed, _ = l.WatchClosed() // Without it, the lists must do.
	}

	if old := l.withNewClients.Swap(&withNewClients); old != nil && !maps.Equal(*old, withNewClients) {
		l.OnChange()
	}
}

// takeClosed returns the connections that have ended since the previous call.
func (l *loop) takeClosed() []conns.Conn {
	if l.closed == nil {
		return nil
	}
	return l.closed.Take()
}

func (l *loop) stopWatchingClosed() {
	if l.closed != nil {
		l.closed.Close()
		l.closed = nil
	}
}

func (probes groupProbes) isOtherAddress(c conns.Conn) bool {
	return !slices.Contains(probes.virtualIPs, c.Local.Addr())
}

// findFailingPorts returns the ports of the checks that other nodes report as failing. If none is known, it returns the ports
// of all checks. The result is nil for a verify_url, whose port may be redirected or belong to a load balancer.
func (probes groupProbes) findFailingPorts(observations []cluster.Observation) (failing []uint16) {
	if probes.hasVerifyURL {
		return nil
	}
	var all []uint16
	for _, p := range probes.service {
		all = append(all, uint16(p.TargetPort()))
		if slices.ContainsFunc(observations, func(o cluster.Observation) bool { return isFailing(o) && o.Endpoint == serviceEndpoint(p) }) {
			failing = append(failing, uint16(p.TargetPort()))
		}
	}
	if len(failing) == 0 {
		return all
	}
	return failing
}

func isFailing(o cluster.Observation) bool {
	return o.Result == cluster.OutsideFailing || o.Result == cluster.OutsideFailed
}

// noteLeftovers records the connections that are still open after a group has left this node. If the group returns soon,
// they do not prove that clients can connect.
func (l *loop) noteLeftovers(g groupProbes) {
	if l.leftovers[g.group] != nil {
		return
	}
	var w clientWatch
	current, _ := l.Connections(g.virtualIPs) // After an error, leftovers count as clients, which causes no move.
	w.record(current, nil, time.Now())
	if l.leftovers == nil {
		l.leftovers = map[string]map[conns.Conn]bool{}
	}
	l.leftovers[g.group] = w.known
}

// record notes the clients among the current connections, and among those that have ended since the previous list.
func (w *clientWatch) record(current, closed []conns.Conn, now time.Time) {
	if w.lastClientAt == nil {
		w.lastClientAt = map[uint16]time.Time{}
	}
	for _, c := range slices.Concat(current, closed) {
		// A connection leaves the list when it is reset, but the kernel announces its end only when the service has closed it.
		isNew := w.known != nil && !w.known[c] && !w.first[c]
		isFromNode := c.Remote.Addr() == c.Local.Addr() || slices.Contains(w.nodes, c.Remote.Addr())
		if isNew && c.Remote.Port() != 0 && !isFromNode && !isAdminPort(c.Local.Port()) {
			w.lastClientAt[c.Local.Port()] = now
		}
	}

	w.known = make(map[conns.Conn]bool, len(current))
	for _, c := range current {
		w.known[c] = true
	}
	if w.first == nil {
		w.first = w.known
	}
}

// hasNewClient reports whether a client has recently connected to one of the ports, or to any port if ports is nil.
func (w *clientWatch) hasNewClient(ports []uint16) bool {
	for port, at := range w.lastClientAt {
		if time.Since(at) < newClientPeriod && (ports == nil || slices.Contains(ports, port)) {
			return true
		}
	}
	return false
}

// mayChecksBeFailing reports whether another node's check of a group's service address has stopped passing. Only voters
// receive reports, so any other node has to assume that.
func (l *loop) mayChecksBeFailing(st cluster.State, group string) bool {
	return slices.ContainsFunc(l.observationsOfOthers(st, group), isFailing) || !slices.Contains(st.Voters.Names, l.Node)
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
