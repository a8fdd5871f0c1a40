package balancer

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"time"

	"hacluster/internal/app/httpd"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
)

// Server is the status of one web server, as shown to administrators.
type Server struct {
	Name string `json:"name"` // The name of the [[balancer]] table.
	URL  string `json:"url"`  // The URL of the status page.
	Problem
	Members []Member `json:"members,omitempty"` // The members of all balancers of this web server.
	Outage  bool     `json:"outage,omitempty"`  // True if all web servers of this [[balancer]] are down.
}

// Member is the status of one member of a web server's balancer.
type Member struct {
	Balancer string `json:"balancer"` // The name of the balancer in httpd.
	Name     string `json:"name"`     // The name of the member in httpd.
	// The node that runs the member. Absent if it is outside the cluster.
	Node string `json:"node,omitempty"`
	// One of active, disabled (no new sessions) or stopped (no requests).
	Activation httpd.Activation `json:"activation"`
	// True for a hot spare of mod_jk, which is disabled but gets all requests when no other member is available.
	Spare    bool        `json:"spare,omitempty"`
	State    httpd.State `json:"state"`              // One of ok, busy, error or recovers.
	Busy     int         `json:"busy"`               // The number of requests in flight.
	Draining bool        `json:"draining,omitempty"` // True while a drain waits for the member's clients.
	Problem

	Lost bool `json:"service_down,omitempty"` // True if the cluster knows that the service is down, even if httpd does not.
}

// IsInRotation reports whether the member gets new sessions, at least when no other member is available.
func (m Member) IsInRotation() bool {
	return m.Activation == httpd.Active || m.Activation == httpd.Disabled && m.Spare
}

// Problem explains why a web server or member is not in normal operation. The zero value means that it is.
type Problem struct {
	Why            string `json:"reason,omitempty"`          // A description of the problem.
	Advice         string `json:"advice,omitempty"`          // The recommended action.
	NeedsAttention bool   `json:"needs_attention,omitempty"` // True if the problem is unplanned or may affect clients.
}

// Servers returns the latest status of each web server. On a follower it can be a minute old.
func (mgr *Manager) Servers() (out []Server) {
	st := mgr.state.State()
	down := openOutages(st)
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	for _, b := range mgr.balancers {
		for _, url := range b.URLs {
			server, seen := mgr.servers[url]
			if !seen {
				continue
			}
			problem := cmp.Or(server.problem(mgr.updateErrors[url]), mgr.unidentifiedMemberProblem(st, b, url),
				mgr.missingNodeProblem(b, url, st.Nodes))
			s := Server{Name: b.Name, URL: url, Problem: problem, Outage: down[b.Name].Code != ""}
			if server.err == nil {
				for _, m := range server.members {
					s.Members = append(s.Members, mgr.describeMember(st, b, url, m))
				}
			}
			out = append(out, s)
		}
	}
	return out
}

// describeMember combines what httpd and the cluster know about a member. The caller holds mu.
func (mgr *Manager) describeMember(st cluster.State, b Balancer, url string, m polledMember) Member {
	node := b.nodeOf(m, st.Nodes)
	drain, draining := mgr.drains[drainKey{b.Name, node}]
	lost := mgr.health[service{node, m.Port}].lost
	return Member{
		Balancer:   m.Balancer,
		Name:       m.Name,
		Node:       node,
		Activation: m.Activation,
		Spare:      m.RedirectTarget && normalActivation(st, memberID(node, url, m), m) == httpd.Disabled,
		State:      m.State,
		Busy:       m.Busy,
		Draining:   draining && !drain.done && desiredMode(st, node) != modePaused,
		Problem:    mgr.memberProblem(st, memberID(node, url, m), m, drain, lost),
		Lost:       lost,
	}
}

// MembersByURL returns the members that each web server last reported, keyed by the URL of its status page.
func (mgr *Manager) MembersByURL() map[string][]httpd.Member {
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	out := map[string][]httpd.Member{}
	for url, a := range mgr.servers { // order-free: fills another map
		for _, m := range a.members {
			out[url] = append(out[url], m.Member)
		}
	}
	return out
}

func (s serverStatus) problem(fault string) Problem {
	switch {
	case s.notRunning:
		return Problem{Why: "the web server is not running", Advice: "start the web server if it should handle requests"}
	case s.err != nil:
		return Problem{s.err.Error(), "test the URL from the leader, for example with curl. Until it works, drains " +
			"skip this web server and cannot be verified", true}
	case fault != "":
		return Problem{fault, "make sure that the status worker is not read_only, and that all cluster members are " +
			"allowed to access the status page", true}
	case len(s.members) == 0:
		return Problem{"the web server has no balancer with members", "check the URL and the Apache configuration", true}
	}
	return Problem{}
}

// missingNodeProblem reports a node that this web server lacks although another one of the same [[balancer]]
// has it. Draining the remaining nodes would cause an outage for its clients. The caller holds mu.
func (mgr *Manager) missingNodeProblem(b Balancer, url string, nodes map[string]cluster.NodeState) Problem {
	nodesAt := func(url string) (all []string) {
		for _, m := range mgr.servers[url].members {
			if node := b.nodeOf(m, nodes); node != "" {
				all = append(all, node)
			}
		}
		return all
	}
	mine := nodesAt(url)
	for _, other := range b.URLs {
		theirs := nodesAt(other)
		if slices.ContainsFunc(mine, func(n string) bool { return !slices.Contains(theirs, n) }) {
			continue // Neither list is a subset of the other, so the difference is probably intended.
		}
		for _, node := range theirs {
			if !slices.Contains(mine, node) {
				return Problem{fmt.Sprintf("the web server has no member for node %s, although %s has one. Its clients "+
					"lose service while the other nodes are drained", node, other), "use the same configuration on both web servers. `hactl config render " +
					"mod_jk` generates it", true}
			}
		}
	}
	return Problem{}
}

// memberProblem explains why a member is not fully in rotation.
func (mgr *Manager) memberProblem(st cluster.State, id cluster.BalancerMember, m polledMember,
	drain drainProgress, lost bool) Problem {
	mode, claimed := desiredMode(st, id.Node), isClaimed(st, id)
	removed := slices.IndexFunc(st.Balancing.Disabled, func(o cluster.BalancerMember) bool {
		return o.Server == id.Server && o.Balancer == id.Balancer && o.Name == id.Name && !hasNode(st, o.Node)
	})
	undoAdvice := "to put the member back into rotation, run `" + ReactivationCommand(st, id.Node) + "`"
	switch {
	case claimed && mode == modeActive && mgr.health[service{id.Node, m.Port}].condition == Unhealthy:
		return Problem{"the service is unhealthy or starting. The member receives requests again when the service is healthy",
			"run `hactl status` to see the probe results", true}
	case (claimed || removed >= 0 && id.Node != "") && mode == modeActive:
		return Problem{Why: "the member receives requests again as soon as its service is ready"}
	case drain.blocked && m.IsInRotation():
		return Problem{"the node is " + string(mode) + ", but the member keeps receiving requests because no other member is available", "start the service on another node first",
			true}
	case claimed && !drain.done && mode != modePaused:
		return Problem{Why: fmt.Sprintf("the node is %s: %s", mode, drain.waitReason), Advice: undoAdvice}
	case claimed:
		return Problem{Why: "the node is " + string(mode), Advice: undoAdvice}
	case !m.IsInRotation() && removed >= 0 && id.Node == "":
		return Problem{Why: st.Balancing.Disabled[removed].Node + " was removed from the cluster while it was drained",
			Advice: "the member receives requests again when that node rejoins"}
	case !m.IsInRotation() && id.Node == "":
		return Problem{"the member was manually set to " + string(m.Activation) + " in Apache", "activate the member on Apache's status page", true}
	case !m.IsInRotation():
		return Problem{"the member was manually set to " + string(m.Activation) + " in Apache, and the cluster does not override that",
			"to put the member back into rotation, run `hactl balancer activate " + id.Node + "`", true}
	case m.State == httpd.Error && id.Node != "" && !shouldRunService(st, id.Node, mgr.cfg.Backends.GroupsOnPort(m.Port)):
		return Problem{Why: "the member is in the error state, which is expected because its service does not run on a standby"}
	case lost:
		return Problem{"the service is unhealthy", "run `hactl status` for details", true}
	case m.State == httpd.Error:
		return Problem{"Apache gets no response from the service", "run `hactl status` to check that the service is " +
			"running. If it is, check the member's address in Apache, the port and secret of the Tomcat connector, " +
			"and the firewall", true}
	case m.State == httpd.Busy:
		return Problem{"all connections to the member are in use, so the service may be hung", "run `hactl status` to see the probe results", true}
	case mode != modeActive && drain.waitReason == "":
		return Problem{Why: "the member is about to be taken out of rotation"}
	case mode != modeActive:
		return Problem{"the node is " + string(mode) + ", but no other member is available", "start the service on another node first", true}
	}
	return Problem{}
}

// ReactivationCommand returns the hactl command that puts a node back into rotation, or "" if no
// administrator has taken it out.
func ReactivationCommand(st cluster.State, node string) string {
	switch {
	case desiredMode(st, node) == modeActive:
		return ""
	case st.Balancing.Requests[node] != "":
		return "hactl balancer activate " + node
	}
	return "hactl node resume " + node
}

// NodeConditions returns the problems that this node has with the status pages. Every node checks them, because any
// node may become the leader. A stopped web server is no problem while another one runs, because it may be a cold
// standby.
func (mgr *Manager) NodeConditions() (conditions []incident.Condition) {
	for _, s := range mgr.Servers() {
		if s.NeedsAttention && !s.Outage {
			conditions = append(conditions, incident.New(catalog.BalancerServerProblem, incident.Subject{Name: s.URL},
				"balancer", s.Name, "url", s.URL, "reason", s.Why, "advice", s.Advice))
		}
	}
	return conditions
}

// maxConditionsPerServer protects the Raft log and the receivers of alerts from a web server that invents members.
const maxConditionsPerServer = 32

// ClusterConditions returns the outages of balancers and the problems of their members. Only the leader may call it.
func (mgr *Manager) ClusterConditions() []incident.Condition {
	st := mgr.state.State()
	mgr.mu.Lock()
	conditions, hasPlanned := mgr.outages(st), mgr.hasPlanned()
	mgr.mu.Unlock()
	if !hasPlanned { // The last poll as a follower may predate the end of a drain.
		return conditions
	}
	for _, s := range mgr.Servers() {
		if !s.Outage {
			found := slices.Concat(emptyBalancerConditions(st, s), mgr.memberConditions(st, s)) // The most severe come first.
			conditions = append(conditions, found[:min(len(found), maxConditionsPerServer)]...)
		}
	}
	return conditions
}

// memberConditions reports the members that get no requests although the cluster wants them in rotation. Problems that
// stem from the service are reported with the service.
func (mgr *Manager) memberConditions(st cluster.State, s Server) (conditions []incident.Condition) {
	for _, m := range s.Members {
		id := cluster.BalancerMember{Node: m.Node, Server: s.URL, Balancer: m.Balancer, Name: m.Name}
		externallyDisabled := !m.IsInRotation() && !isClaimed(st, id)
		unplannedFault := m.NeedsAttention && m.Node != "" && desiredMode(st, m.Node) == modeActive
		if unplannedFault && (externallyDisabled || mgr.staysUnreachable(s.URL, m)) {
			subject := incident.Subject{Node: m.Node, Name: s.URL + " " + m.Balancer + " " + m.Name}
			conditions = append(conditions, incident.New(catalog.BalancerMemberOut, subject,
				"balancer", s.Name, "member", m.Name, "url", s.URL, "reason", m.Why, "advice", m.Advice))
		}
	}
	return conditions
}

// emptyBalancerConditions reports the balancers of a web server that should be available but have no usable member.
func emptyBalancerConditions(st cluster.State, s Server) (conditions []incident.Condition) {
	available := map[string]bool{} // Has an entry for each balancer that should be available.
	for _, m := range s.Members {
		usable := m.IsInRotation() && m.State != httpd.Error && !m.Lost
		if usable || shouldRunService(st, m.Node, nil) {
			available[m.Balancer] = available[m.Balancer] || usable
		}
	}
	for _, name := range slices.Sorted(maps.Keys(available)) {
		if !available[name] {
			conditions = append(conditions,
				incident.New(catalog.BalancerEmpty, incident.Subject{Name: s.URL + " " + name}, "pool", name, "url", s.URL))
		}
	}
	return conditions
}

// portOf returns the port of a status URL, which package config has validated.
func portOf(page string) int {
	u, _ := url.Parse(page)
	port, _ := net.LookupPort("tcp", cmp.Or(u.Port(), u.Scheme))
	return port
}

// ExternallyDisabled returns the members of a node that were taken out of rotation directly in httpd, except
// hot spares.
func (mgr *Manager) ExternallyDisabled(node string) (out []cluster.BalancerMember) {
	st := mgr.state.State()
	for _, s := range mgr.Servers() {
		for _, m := range s.Members {
			id := cluster.BalancerMember{Node: node, Server: s.URL, Balancer: m.Balancer, Name: m.Name}
			wasDisabled := slices.ContainsFunc(st.Balancing.Disabled, func(claim cluster.BalancerMember) bool {
				return claim.IsSame(id) && claim.WasDisabled
			})
			isDisabled := m.Activation != httpd.Active && !isClaimed(st, id)
			if m.Node == node && !m.Spare && (isDisabled || wasDisabled) {
				out = append(out, id)
			}
		}
	}
	return out
}

// BalancerDependingOn returns a balancer that has no usable member on any other node, and therefore keeps using
// this node even if it is drained. It returns "" if there is none.
func (mgr *Manager) BalancerDependingOn(node string) string {
	for _, s := range mgr.Servers() {
		for _, m := range s.Members {
			if m.Node != node || !m.IsInRotation() {
				continue
			}
			hasAlternative := slices.ContainsFunc(s.Members, func(other Member) bool {
				usable := other.IsInRotation() && !other.State.Failed() && !other.Lost
				return usable && other.Balancer == m.Balancer && other.Node != node
			})
			if !hasAlternative {
				return m.Balancer
			}
		}
	}
	return ""
}

// HasMember reports whether any web server lists a member on the node. It also returns the longest drain time
// that any balancer allows.
func (mgr *Manager) HasMember(node string) (found bool, maxDrainTime time.Duration) {
	for _, s := range mgr.Servers() {
		found = found || slices.ContainsFunc(s.Members, func(m Member) bool { return m.Node == node })
	}
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	for _, b := range mgr.balancers {
		maxDrainTime = max(maxDrainTime, b.Drain.SessionTimeout+b.Drain.RequestTimeout)
	}
	return found, maxDrainTime
}
