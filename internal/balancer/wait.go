package balancer

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/httpd"
)

// wait is what somebody waits for on a node: until its clients have left (Leaves), or until the web servers use it
// again (Shuns).
type wait struct {
	node    string
	shunned bool
}

// Leaves says what clients still do on a node that is drained; empty: its services may be stopped. Clients are waited
// for as long as the configuration allows. Where no other Tomcat would serve them the wait has no end: an administrator
// has to want that outage.
func (k *Keeper) Leaves(node string) string {
	st := k.state.State()
	k.mu.Lock()
	defer k.mu.Unlock()
	a, limit := aimOf(st, node), time.Duration(0)
	for _, b := range k.tables {
		limit = max(limit, b.Sessions+b.Requests+2*askTimeout)
	}
	if a == aimActive || limit == 0 || st.Nodes[node].DrainForce {
		return ""
	}
	var waits []string
	for _, b := range k.tables {
		if l := k.leaving[place{b.Name, node}]; l.alone {
			delete(k.waits, wait{node: node}) // clients have their time afterwards
			return fmt.Sprintf("%s (balancer %s)", l.text, b.Name)
		} else if !l.over && l.text != "" {
			waits = append(waits, l.text+" (balancer "+b.Name+")")
		}
	}
	switch {
	case !k.patient(wait{node: node}, limit):
		return ""
	case k.looked[node] != a:
		return "the balancers are about to be told"
	}
	return strings.Join(waits, "; ")
}

// Returns says which members of a node do not get requests again yet; empty: all do. The next node must not
// be stopped before, so a web server that cannot be told is waited for, too.
func (k *Keeper) Returns(node string) string {
	st := k.state.State()
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, t := range st.Balancing.Disabled {
		if t.Node != node || aimOf(st, node) != aimActive {
			continue
		}
		switch a := k.answers[t.Server]; {
		case a.off:
		case a.err != nil || k.faults[t.Server] != "":
			return fmt.Sprintf("%s gets no requests of %s, which cannot be told; if it is gone for good, take it out of "+
				"cluster.toml: %s", t.Name, t.Server, a.trouble(k.faults[t.Server]).Why)
		default:
			return fmt.Sprintf("%s gets no requests of %s until its service is ready there", t.Name, t.Server)
		}
	}
	return ""
}

// shunsMost is how long a web server may avoid a Tomcat that is healthy, until something else must be the reason.
const shunsMost = time.Minute

// Shuns says which web server still avoids a node whose service was started again; empty: none does.
func (k *Keeper) Shuns(node string) string {
	st, shunned := k.state.State(), wait{node: node, shunned: true}
	for _, s := range k.Servers() {
		for _, m := range s.Members {
			t := cluster.BalancerMember{Node: node, Server: s.URL, Balancer: m.Balancer, Name: m.Name}
			out := aimOf(st, node) == aimActive && slices.Contains(st.Balancing.Disabled, t) // since it was starting
			if m.Node != node || !out && (m.Activation != httpd.Active || m.State != httpd.Error) {
				continue
			}
			k.mu.Lock()
			defer k.mu.Unlock()
			if k.Clock().Sub(k.waits[shunned]) > 2*shunsMost { // that wait was about an earlier start
				delete(k.waits, shunned)
			}
			if k.patient(shunned, shunsMost) {
				return fmt.Sprintf("%s does not send requests to %s again yet", s.URL, m.Name)
			}
			return ""
		}
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	delete(k.waits, shunned)
	return ""
}

// patient notes that somebody waits, and ends that after a limit, whatever the web servers do. The caller holds mu.
func (k *Keeper) patient(what wait, limit time.Duration) bool {
	now := k.Clock()
	if k.waits[what].IsZero() {
		k.waits[what] = now
	}
	return now.Sub(k.waits[what]) < limit
}
