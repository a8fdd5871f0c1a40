// Package balancer controls the Apache httpd load balancers (mod_jk or mod_proxy) in front of the cluster. It
// takes drained and unhealthy nodes out of rotation and reactivates them afterwards.
//
// A member is one Tomcat in one balancer of one web server. The cluster claims a member, by recording it in
// the replicated state, before it disables that member. It reactivates only claimed members. See DESIGN.md.
package balancer

import (
	"slices"
	"time"

	"hacluster/internal/app/httpd"
	"hacluster/internal/core/cluster"
)

// Balancer is one [[balancer]] table: web servers that balance requests over nodes of the cluster.
type Balancer struct {
	Name    string
	URLs    []string // The status page of each web server.
	Access  httpd.Access
	Members map[string]string // Maps a node to its member's name or route, if neither its address nor its name identifies the node.
	Drain   Drain
}

// Drain limits how long clients may keep using a member that is taken out of rotation. In the first phase the
// member gets no new sessions. In the second phase it gets no requests.
type Drain struct {
	SessionTimeout time.Duration // The maximum length of the first phase.
	IdleTimeout    time.Duration // The first phase ends early after this long without a request.
	RequestTimeout time.Duration // The maximum length of the second phase.
	MaxInFlight    int           // The second phase ends early once at most this many requests are in flight.
}

// Default values for Drain.
const (
	DefaultSessionTimeout = time.Minute
	DefaultIdleTimeout    = 10 * time.Second
	DefaultRequestTimeout = 30 * time.Second
)

// memberID returns the key under which a member of the web server at url is claimed.
func memberID(node, url string, m polledMember) cluster.BalancerMember {
	return cluster.BalancerMember{Node: node, Server: url, Balancer: m.Balancer, Name: m.Name}
}

// isClaimed reports whether the cluster has recorded that it took a member out of rotation.
func isClaimed(st cluster.State, id cluster.BalancerMember) bool {
	return slices.ContainsFunc(st.Balancing.Disabled, id.IsSame)
}

// newClaim returns the record with which the cluster claims a member that it has not changed yet.
func newClaim(node, url string, m polledMember) cluster.BalancerMember {
	id := memberID(node, url, m)
	id.WasDisabled = m.Activation == httpd.Disabled
	return id
}

// normalActivation returns the activation that a member has while the cluster does not keep it out of rotation.
func normalActivation(st cluster.State, id cluster.BalancerMember, m polledMember) httpd.Activation {
	switch i := slices.IndexFunc(st.Balancing.Disabled, id.IsSame); {
	case i < 0:
		return m.Activation
	case st.Balancing.Disabled[i].WasDisabled:
		return httpd.Disabled
	}
	return httpd.Active
}

// nodeMode determines which requests the members of a node should get. The values appear in messages.
type nodeMode string

const (
	modeActive  nodeMode = ""
	modePaused  nodeMode = "paused"  // No new sessions, indefinitely.
	modeDrained nodeMode = "drained" // No new sessions at first, then no requests.
	modeStopped nodeMode = "stopped" // No requests, effective immediately.
)

// desiredMode returns the mode of a node. It depends only on the replicated state, so a new leader continues
// where the previous one stopped.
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
