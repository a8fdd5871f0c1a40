// Package balancer has web servers in front of the cluster (Apache httpd with mod_jk or mod_proxy) send no requests to
// nodes that are drained, and send them again afterwards. See DESIGN.md.
package balancer

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/httpd"
)

// Balancer is one [[balancer]] table: web servers that balance requests over nodes of the cluster.
type Balancer struct {
	Name    string
	URLs    []string // of the status page of each web server
	Access  httpd.Access
	Members map[string]string // node to the name or route of its member, where that is not the node's name
	Drain   Drain
}

// Drain is how long clients may go on with a member that is taken out.
type Drain struct {
	SessionTimeout time.Duration // users who have a session there keep it for this long at most
	IdleTimeout    time.Duration // or until no request has come for this long
	RequestTimeout time.Duration // then no more requests are sent there, and those under way may take this long
	MaxInFlight    int           // it has finished when no more than this many are under way
}

// Defaults of a [[balancer]].
const (
	DefaultSessionTimeout = time.Minute
	DefaultIdleTimeout    = 10 * time.Second
	DefaultRequestTimeout = 30 * time.Second
)

// nodeOf returns whose member it is; empty: of none of the cluster.
func (b Balancer) nodeOf(m httpd.Member, nodes map[string]cluster.NodeState) string {
	for _, node := range slices.Sorted(maps.Keys(nodes)) {
		name := cmp.Or(b.Members[node], node)
		if nodes[node].Role == cluster.RoleMember && (m.Name == name || m.Route == name) {
			return node
		}
	}
	return ""
}

// nodeMode is what becomes of the members of a node.
type nodeMode string

const (
	modeActive  nodeMode = ""
	modePaused  nodeMode = "paused"  // no new sessions, for as long as it lasts
	modeDrained nodeMode = "drained" // the same for a while, then no requests
	modeStopped nodeMode = "stopped" // no requests from now on
)

// desiredMode follows from the replicated state only, so a new leader goes on where the last one was.
func desiredMode(st cluster.State, node string) nodeMode {
	n, request := st.Nodes[node], st.Balancing.Requests[node]
	switch {
	case request == cluster.BalancerDisable, n.Admin == cluster.AdminDrain && n.DrainForce:
		return modeStopped
	case request == cluster.BalancerDrain, n.Admin == cluster.AdminDrain:
		return modeDrained
	case n.Admin == cluster.AdminPaused:
		return modePaused
	}
	return modeActive
}
