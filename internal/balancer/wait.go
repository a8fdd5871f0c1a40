package balancer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/httpd"
)

// waitKey identifies a time-limited wait on a node: for its drain (DrainBlocker) or for its recovery
// (RecoveryBlocker).
type waitKey struct {
	node     string
	recovery bool
}

// DrainBlocker says what clients still do on a node that is drained; empty: its services may be stopped. Clients are waited
// for as long as the configuration allows. Where no other Tomcat would serve them the wait has no end: an administrator
// has to want that outage.
func (k *Manager) DrainBlocker(node string) string {
	st := k.state.State()
	k.mu.Lock()
	defer k.mu.Unlock()
	a, limit := desiredMode(st, node), time.Duration(0)
	for _, b := range k.balancers {
		limit = max(limit, b.Drain.SessionTimeout+b.Drain.RequestTimeout+2*httpTimeout)
	}
	if a == modeActive || limit == 0 || st.Nodes[node].DrainForce {
		return ""
	}
	var waits []string
	for _, b := range k.balancers {
		if l := k.drains[drainKey{b.Name, node}]; l.blocked {
			delete(k.waitingSince, waitKey{node: node}) // clients have their time afterwards
			return fmt.Sprintf("%s (balancer %s)", l.waitReason, b.Name)
		} else if !l.done && l.waitReason != "" {
			waits = append(waits, l.waitReason+" (balancer "+b.Name+")")
		}
	}
	switch {
	case !k.patient(waitKey{node: node}, limit):
		return ""
	case k.plannedModes[node] != a:
		return "the balancers are about to be told"
	}
	return strings.Join(waits, "; ")
}

// ReactivationBlocker describes a member of a resumed node that is not back in rotation yet, or returns "" if
// all are. The next node must not be stopped before then, so a web server that cannot be updated also blocks.
func (k *Manager) ReactivationBlocker(node string) string {
	st := k.state.State()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, t := range st.Balancing.Disabled {
		if t.Node != node || desiredMode(st, node) != modeActive {
			continue
		}
		switch a := k.servers[t.Server]; {
		case a.notRunning:
		case a.err != nil || k.updateErrors[t.Server] != "":
			return fmt.Sprintf("%s gets no requests of %s, which cannot be told; if it is gone for good, take it out of "+
				"cluster.toml: %s", t.Name, t.Server, a.problem(k.updateErrors[t.Server]).Why)
		default:
			return fmt.Sprintf("%s gets no requests of %s until its service is ready there", t.Name, t.Server)
		}
	}
	return ""
}

// recoveryTimeout limits the wait for httpd to use a restarted Tomcat again. A longer delay has another
// cause.
const recoveryTimeout = time.Minute

// RecoveryBlocker says which web server still avoids a node whose service was started again; empty: none does.
func (k *Manager) RecoveryBlocker(node string) string {
	st, shunned := k.state.State(), waitKey{node: node, recovery: true}
	for _, s := range k.Servers() {
		for _, m := range s.Members {
			t := cluster.BalancerMember{Node: node, Server: s.URL, Balancer: m.Balancer, Name: m.Name}
			out := desiredMode(st, node) == modeActive && slices.Contains(st.Balancing.Disabled, t) // since it was starting
			if m.Node != node || !out && (m.Activation != httpd.Active || m.State != httpd.Error) {
				continue
			}
			k.mu.Lock()
			defer k.mu.Unlock()
			if k.cfg.Clock().Sub(k.waitingSince[shunned]) > 2*recoveryTimeout { // that wait was about an earlier start
				delete(k.waitingSince, shunned)
			}
			if k.patient(shunned, recoveryTimeout) {
				return fmt.Sprintf("%s does not send requests to %s again yet", s.URL, m.Name)
			}
			return ""
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.waitingSince, shunned)
	return ""
}

// patient notes that somebody waits, and ends that after a limit, whatever the web servers do. The caller holds mu.
func (k *Manager) patient(what waitKey, limit time.Duration) bool {
	now := k.cfg.Clock()
	if k.waitingSince[what].IsZero() {
		k.waitingSince[what] = now
	}
	return now.Sub(k.waitingSince[what]) < limit
}
