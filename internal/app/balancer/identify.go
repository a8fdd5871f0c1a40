package balancer

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"hacluster/internal/app/httpd"
	"hacluster/internal/core/cluster"
)

// polledMember is a member together with the node to which its address belongs.
type polledMember struct {
	httpd.Member
	nodeAtAddress string // Empty if the address belongs to no node, or to several.
	isLoopback    bool   // The member has a loopback address, so nodeAtAddress is the node that runs the web server.
}

// nodeOf returns the node that runs m, or "" if m does not belong to the cluster. The key `members` has priority. The
// address is next, because requests go there whatever the member is called. A loopback address counts less than the
// name, because it may be a tunnel to another node.
func (b Balancer) nodeOf(m polledMember, nodes map[string]cluster.NodeState) string {
	var mapped, named, located string
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		if nodes[node].Role != cluster.RoleMember {
			continue
		}
		name, isMapped := b.Members[node]
		switch {
		case isMapped && (m.Name == name || m.Route == name):
			mapped = cmp.Or(mapped, node)
		case !isMapped && (m.Name == node || m.Route == node):
			named = cmp.Or(named, node)
		}
		if node == m.nodeAtAddress {
			located = node
		}
	}
	if m.isLoopback {
		return cmp.Or(mapped, named, located)
	}
	return cmp.Or(mapped, located, named)
}

// locateMembers finds the node at the address of each member that the status page at statusURL lists.
func (mgr *Manager) locateMembers(ctx context.Context, statusURL string, listed []httpd.Member) (members []polledMember) {
	nodes, now := mgr.state.State().Nodes, mgr.cfg.Clock()
	nodesAt := map[string][]string{}
	for name, node := range nodes { // order-free: an address counts only if it has a single node
		for _, hostPort := range node.Addresses {
			host, _, _ := net.SplitHostPort(hostPort)
			for _, address := range mgr.hosts.resolve(ctx, host, now) {
				nodesAt[address] = append(nodesAt[address], name)
			}
		}
	}
	page, _ := url.Parse(statusURL) // Package config has validated the URL.
	for _, m := range listed {
		host := cmp.Or(m.Address, m.Host)
		member := polledMember{Member: m, isLoopback: strings.EqualFold(host, "localhost") || net.ParseIP(host).IsLoopback()}
		if member.isLoopback {
			host = page.Hostname()
		}
		var found []string
		for _, address := range mgr.hosts.resolve(ctx, host, now) {
			found = append(found, nodesAt[address]...)
		}
		slices.Sort(found)
		if found = slices.Compact(found); len(found) == 1 {
			member.nodeAtAddress = found[0]
		}
		members = append(members, member)
	}
	return members
}

// resolveInterval is how long the result of a DNS lookup is used.
const resolveInterval = time.Minute

// hostResolver caches DNS lookups. It keeps a result while DNS fails, so that members do not lose their nodes in the
// middle of a drain. The zero value is ready for concurrent use.
type hostResolver struct {
	hosts sync.Map // Maps a host name to its resolvedHost.
}

type resolvedHost struct {
	addresses []string
	at        time.Time
}

// resolve returns a host name and its IP addresses, or just the IP address if host is one. It omits the loopback
// addresses of a name, because many machines resolve their own name to 127.0.1.1.
func (r *hostResolver) resolve(ctx context.Context, host string, now time.Time) []string {
	if host == "" {
		return nil
	}
	if ip := net.ParseIP(host); ip != nil {
		return []string{ip.String()}
	}
	host = strings.ToLower(host)
	cached, _ := r.hosts.Load(host)
	entry, known := cached.(resolvedHost)
	if known && now.Sub(entry.at) < resolveInterval {
		return entry.addresses
	}
	if ctx.Err() != nil { // Other lookups have used up the time of this poll. The next poll continues here.
		return entry.addresses
	}
	ips, err := net.DefaultResolver.LookupIP(ctx, "ip", host)
	if err == nil || !known {
		entry.addresses = []string{host}
		for _, ip := range slices.DeleteFunc(ips, net.IP.IsLoopback) {
			entry.addresses = append(entry.addresses, ip.String())
		}
	}
	entry.at = now
	r.hosts.Store(host, entry)
	return entry.addresses
}

// UnidentifiedNodeProblem reports a web server that may use the node through a member that the cluster cannot match to
// any node. A drain would have no effect on that web server.
func (mgr *Manager) UnidentifiedNodeProblem(node string) Problem {
	st := mgr.state.State()
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	return mgr.unidentifiedNodeProblem(st, node)
}

// unidentifiedNodeProblem implements UnidentifiedNodeProblem. The caller holds mu.
func (mgr *Manager) unidentifiedNodeProblem(st cluster.State, node string) (p Problem) {
	for _, b := range mgr.balancers {
		for _, url := range b.URLs {
			p = cmp.Or(p, mgr.checkNodeIsIdentified(st, b, url, node))
		}
	}
	return p
}

// unidentifiedMemberProblem is the same check for all nodes and one web server. The caller holds mu.
func (mgr *Manager) unidentifiedMemberProblem(st cluster.State, b Balancer, url string) (p Problem) {
	for _, node := range slices.Sorted(maps.Keys(st.Nodes)) {
		p = cmp.Or(p, mgr.checkNodeIsIdentified(st, b, url, node))
	}
	return p
}

// checkNodeIsIdentified reports a problem if the web server has no member for the node, but has a member of unknown
// origin whose service the node can run. The caller holds mu.
func (mgr *Manager) checkNodeIsIdentified(st cluster.State, b Balancer, url, node string) (p Problem) {
	server := mgr.servers[url]
	if server.err != nil || st.Nodes[node].Role != cluster.RoleMember {
		return Problem{}
	}
	for _, m := range server.members {
		owner := b.nodeOf(m, st.Nodes)
		if owner == node {
			return Problem{}
		}
		if owner == "" && p.Why == "" && canRunService(st, node, mgr.cfg.Backends.GroupsOnPort(m.Port)) {
			p = Problem{
				Why: fmt.Sprintf("no member at %s has the address or the name of node %s, so the node cannot be taken out of "+
					"rotation", url, node),
				Advice: fmt.Sprintf("add members = { %s = \"NAME\" } to the [[balancer]] table, with the name or route of "+
					"the node's member. `hactl balancer status` lists the members", node),
				NeedsAttention: true,
			}
		}
	}
	return p
}

// canRunService reports whether node is a possible owner of any of the named groups. An empty list means all groups.
func canRunService(st cluster.State, node string, groups []string) bool {
	return slices.ContainsFunc(st.Policy.Groups, func(g cluster.GroupPolicy) bool {
		return (len(groups) == 0 || slices.Contains(groups, g.Name)) && g.IsPossibleOwner(node)
	})
}
