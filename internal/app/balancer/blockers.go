package balancer

import (
	"fmt"
	"strings"
	"time"

	"hacluster/internal/app/httpd"
	"hacluster/internal/core/cluster"
)

// waitKey identifies a time-limited wait on a node: for its drain (DrainBlocker) or for its recovery
// (RecoveryBlocker).
type waitKey struct {
	node     string
	recovery bool
}

// DrainBlocker describes what the drain of a node is waiting for, or returns "" if its services may be stopped.
// The first call starts a timer that ends the wait after the configured drain time. There is no time limit while
// no other member is available or the node's member is unknown, because only an administrator may accept that outage.
func (mgr *Manager) DrainBlocker(node string) string {
	st := mgr.state.State()
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	mode := desiredMode(st, node)
	if mode == modeActive || len(mgr.balancers) == 0 || st.Nodes[node].DrainForce {
		return ""
	}
	key := waitKey{node: node}
	if p := mgr.unidentifiedNodeProblem(st, node); p.Why != "" {
		delete(mgr.waitingSince, key)
		return p.Why + ". To continue, " + p.Advice
	}
	var timeout time.Duration
	var reasons []string
	for _, b := range mgr.balancers {
		timeout = max(timeout, b.Drain.SessionTimeout+b.Drain.RequestTimeout+2*httpTimeout)
		drain := mgr.drains[drainKey{b.Name, node}]
		reason := fmt.Sprintf("%s (balancer %s)", drain.waitReason, b.Name)
		if drain.blocked {
			delete(mgr.waitingSince, key) // Clients get the full drain time once an alternative is available.
			return reason
		}
		if !drain.done && drain.waitReason != "" {
			reasons = append(reasons, reason)
		}
	}
	waited := mgr.trackWait(key)
	if waited >= timeout {
		return ""
	}
	if mgr.plannedModes[node] != mode {
		return "the load balancers have not been updated yet"
	}
	return strings.Join(reasons, "; ")
}

// RemainingTraffic describes a web server that sends requests to a drained node, or that cannot be checked. It returns
// "" only if the last poll showed that there is none. Unlike DrainBlocker, it has no time limit.
func (mgr *Manager) RemainingTraffic(node string) string {
	st := mgr.state.State()
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if mode := desiredMode(st, node); mode == modeActive || mode == modePaused || st.Nodes[node].Role != cluster.RoleMember {
		return ""
	}
	for _, b := range mgr.balancers {
		for _, url := range b.URLs {
			if why := mgr.trafficFrom(st, b, url, node); why != "" {
				return why
			}
		}
	}
	return mgr.unidentifiedNodeProblem(st, node).Why
}

// trafficFrom is RemainingTraffic for one web server. The caller holds mu.
func (mgr *Manager) trafficFrom(st cluster.State, b Balancer, url, node string) string {
	server, polled := mgr.servers[url]
	switch {
	case !polled:
		return url + " has not been checked yet"
	case server.notRunning:
		return ""
	case server.err != nil, len(server.members) == 0:
		return fmt.Sprintf("cannot verify that %s sends no more requests: %s", url, server.problem("").Why)
	}
	for _, m := range server.members {
		// A node that has stopped its service, as a cold standby does, cannot get requests.
		isRunning := shouldRunService(st, node, mgr.cfg.Backends.GroupsOnPort(m.Port))
		if b.nodeOf(m, st.Nodes) == node && m.Activation != httpd.Stopped && isRunning {
			return fmt.Sprintf("%s still sends requests to member %s. For details, run `hactl balancer status`", url, m.Name)
		}
	}
	return ""
}

// ReactivationBlocker describes a member of a resumed node that is not back in rotation yet, or returns "" if
// all are. The next node must not be stopped before then, so a web server that cannot be updated also blocks.
func (mgr *Manager) ReactivationBlocker(node string) string {
	st := mgr.state.State()
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	for _, id := range st.Balancing.Disabled {
		if id.Node != node || desiredMode(st, node) != modeActive {
			continue
		}
		switch server := mgr.servers[id.Server]; {
		case server.notRunning: // A stopped web server has no clients.
		case server.err != nil || mgr.updateErrors[id.Server] != "":
			return fmt.Sprintf("member %s receives no requests from %s, because that web server cannot be updated: %s. "+
				"If the web server is permanently gone, remove it from cluster.toml", id.Name, id.Server, server.problem(mgr.updateErrors[id.Server]).Why)
		default:
			return fmt.Sprintf("member %s receives no requests from %s until its service is ready", id.Name, id.Server)
		}
	}
	return ""
}

// recoveryTimeout limits the wait for httpd to use a restarted Tomcat again. A longer delay has another
// cause.
const recoveryTimeout = time.Minute

// RecoveryBlocker describes a web server that does not use a restarted service on the node yet. It returns "" if
// there is none, or once the caller has waited for recoveryTimeout.
func (mgr *Manager) RecoveryBlocker(node string) string {
	url, member, found := mgr.findUnusedMember(node)
	key := waitKey{node: node, recovery: true}
	mgr.mu.Lock()
	defer mgr.mu.Unlock()
	if !found {
		delete(mgr.waitingSince, key)
		return ""
	}
	if mgr.cfg.Clock().Sub(mgr.waitingSince[key]) > 2*recoveryTimeout { // The timer belongs to an earlier restart.
		delete(mgr.waitingSince, key)
	}
	waited := mgr.trackWait(key)
	if waited >= recoveryTimeout {
		return ""
	}
	return fmt.Sprintf("%s has not resumed sending requests to %s yet", url, member)
}

// findUnusedMember returns a member of the node that is in error, or that the cluster ejected while it was starting.
func (mgr *Manager) findUnusedMember(node string) (url, member string, found bool) {
	st := mgr.state.State()
	for _, s := range mgr.Servers() {
		for _, m := range s.Members {
			id := cluster.BalancerMember{Node: node, Server: s.URL, Balancer: m.Balancer, Name: m.Name}
			ejected := desiredMode(st, node) == modeActive && isClaimed(st, id)
			inError := m.IsInRotation() && m.State == httpd.Error
			if m.Node == node && (ejected || inError) {
				return s.URL, m.Name, true
			}
		}
	}
	return "", "", false
}

// trackWait starts the timer for key if it is not running, and returns the elapsed time. The caller holds mu.
func (mgr *Manager) trackWait(key waitKey) time.Duration {
	now := mgr.cfg.Clock()
	if mgr.waitingSince[key].IsZero() {
		mgr.waitingSince[key] = now
	}
	return now.Sub(mgr.waitingSince[key])
}
