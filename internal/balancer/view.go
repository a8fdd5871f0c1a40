package balancer

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"net/url"
	"slices"
	"strings"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/httpd"
)

// Server is one web server, as administrators see it.
type Server struct {
	Name string `json:"name"` // of the [[balancer]]
	URL  string `json:"url"`  // of its status page
	Trouble
	Members []Member `json:"members,omitempty"` // of all its balancers
	Outage  bool     `json:"outage,omitempty"`  // no web server of this [[balancer]] serves
}

// Member is a member of one of its balancers.
type Member struct {
	Balancer   string           `json:"balancer"`            // as the web server calls it
	Name       string           `json:"name"`                // the same
	Node       string           `json:"node,omitempty"`      // whose service it is; absent: of no node of the cluster
	Activation httpd.Activation `json:"activation"`          // active, disabled (no new sessions), stopped (no requests)
	State      httpd.State      `json:"state"`               // ok, busy, error, recovers
	Busy       int              `json:"busy"`                // requests under way
	Finishing  bool             `json:"finishing,omitempty"` // it is taken out, and clients are given time
	Trouble

	Lost bool `json:"lost,omitempty"` // it cannot take requests, as the cluster knows and httpd may not
}

// Trouble is what an administrator should know.
type Trouble struct {
	Why    string `json:"why,omitempty"`    // what is the matter
	Advice string `json:"advice,omitempty"` // what to do
	Fault  bool   `json:"fault,omitempty"`  // clients may notice it, or nobody has ordered it
}

// Servers is what the web servers said last; a node that does not lead asks once a minute.
func (k *Keeper) Servers() (out []Server) {
	st := k.state.State()
	down := Down(st.Events)
	k.mu.Lock()
	defer k.mu.Unlock()
	for _, b := range k.tables {
		for _, url := range b.URLs {
			a, asked := k.answers[url]
			if !asked {
				continue
			}
			s := Server{Name: b.Name, URL: url, Trouble: cmp.Or(a.trouble(k.faults[url]), k.lacks(b, url, st.Nodes)),
				Outage: down[b.subject()] != nil}
			if a.err == nil {
				for _, m := range a.members {
					node := b.node(m, st.Nodes)
					t := cluster.BalancerMember{Node: node, Server: url, Balancer: m.Balancer, Name: m.Name}
					l, leaves := k.leaving[place{b.Name, node}]
					lost := k.health[service{node, m.Port}].lost
					s.Members = append(s.Members, Member{m.Balancer, m.Name, node, m.Activation, m.State, m.Busy,
						leaves && !l.over && aimOf(st, node) != aimPaused, k.trouble(st, t, m, l, lost), lost})
				}
			}
			out = append(out, s)
		}
	}
	return out
}

// Pages are the members as the web servers described them last, by the address of the status page.
func (k *Keeper) Pages() map[string][]httpd.Member {
	k.mu.Lock()
	defer k.mu.Unlock()
	out := map[string][]httpd.Member{}
	for url, a := range k.answers { // order-free: fills another map
		out[url] = a.members
	}
	return out
}

func (a answer) trouble(fault string) Trouble {
	switch {
	case a.off:
		return Trouble{Why: "no web server runs there", Advice: "start it, if it should serve clients now"}
	case a.err != nil:
		return Trouble{a.err.Error(), "open its url on the leader, for example with curl; nodes are drained without it", true}
	case fault != "":
		return Trouble{fault, "the status worker must not be read_only, and its page must be allowed for every member", true}
	case len(a.members) == 0:
		return Trouble{"it has no balancer with members", "check the url, and the configuration of httpd", true}
	}
	return Trouble{}
}

// lacks says which node a web server does not know, though another one of the same [[balancer]] does. Its clients would
// meet the restart of the only Tomcat that it has. The caller holds mu.
func (k *Keeper) lacks(b Balancer, url string, nodes map[string]cluster.NodeState) Trouble {
	has := func(url string) (all []string) {
		for _, m := range k.answers[url].members {
			if node := b.node(m, nodes); node != "" {
				all = append(all, node)
			}
		}
		return all
	}
	mine := has(url)
	for _, other := range b.URLs {
		theirs := has(other)
		if slices.ContainsFunc(mine, func(n string) bool { return !slices.Contains(theirs, n) }) {
			continue // each has its own
		}
		for _, node := range theirs {
			if !slices.Contains(mine, node) {
				return Trouble{fmt.Sprintf("it has no member for %s, and %s has one: its clients are not served while the others "+
					"are drained", node, other), "give both the same configuration, as `hactl render mod_jk` prints it", true}
			}
		}
	}
	return Trouble{}
}

// trouble says why a member does not get all requests that it could.
func (k *Keeper) trouble(st cluster.State, t cluster.BalancerMember, m httpd.Member, l leaving, lost bool) Trouble {
	a, taken := aimOf(st, t.Node), slices.Contains(st.Balancing.Disabled, t)
	removed := slices.IndexFunc(st.Balancing.Disabled, func(o cluster.BalancerMember) bool {
		return o.Server == t.Server && o.Balancer == t.Balancer && o.Name == t.Name && !known(st, o.Node)
	})
	ends := "`" + PutBack(st, t.Node) + "` puts it back"
	switch {
	case taken && a == aimActive && k.health[service{t.Node, m.Port}].Condition == Unwell:
		return Trouble{"its service is unwell or starts: it gets requests again when that is healthy",
			"`hactl status` shows what its probes say", true}
	case (taken || removed >= 0 && t.Node != "") && a == aimActive:
		return Trouble{Why: "it gets requests again as soon as its service is ready"}
	case l.alone && m.Activation == httpd.Active:
		return Trouble{"it is " + string(a) + ", and serves all the same: no other member does", "start another one first",
			true}
	case taken && !l.over && a != aimPaused:
		return Trouble{Why: fmt.Sprintf("it is %s: %s", a, l.text), Advice: ends}
	case taken:
		return Trouble{Why: "it is " + string(a), Advice: ends}
	case m.Activation != httpd.Active && removed >= 0 && t.Node == "":
		return Trouble{Why: st.Balancing.Disabled[removed].Node + " was removed from the cluster while it was drained",
			Advice: "it gets requests again when that node comes back"}
	case m.Activation != httpd.Active && t.Node == "":
		return Trouble{"somebody has made it " + string(m.Activation) + " in httpd", "activate it on the same page", true}
	case m.Activation != httpd.Active:
		return Trouble{"somebody has made it " + string(m.Activation) + " in httpd, and the cluster leaves it so",
			"`hactl balancer activate " + t.Node + "` puts it back", true}
	case m.State == httpd.Error && t.Node != "" && !serves(st, t.Node, k.Behind(m.Port)):
		return Trouble{Why: "it is in error, as its service does not run on a standby"}
	case lost:
		return Trouble{"its service is not healthy", "`hactl status` shows why", true}
	case m.State == httpd.Error:
		return Trouble{"httpd gets no answer of its service", "`hactl status` shows whether it runs; if it does, look at " +
			"its address in httpd, the port and the secret of its connector, and the firewall", true}
	case m.State == httpd.Busy:
		return Trouble{"every connection to it is in use", "it may hang: `hactl status` shows its probes", true}
	case a != aimActive && l.text == "":
		return Trouble{Why: "it is about to be taken out"}
	case a != aimActive:
		return Trouble{"it is " + string(a) + ", but no other member could serve", "start another one first", true}
	}
	return Trouble{}
}

// PutBack is the command that ends why the cluster has taken out the members of a node; empty: no order
// keeps them out.
func PutBack(st cluster.State, node string) string {
	switch {
	case aimOf(st, node) == aimActive:
		return ""
	case st.Balancing.Requests[node] != "":
		return "hactl balancer activate " + node
	}
	return "hactl node resume " + node
}

// serves reports whether a node should run a service for clients now: one of some groups, or without any, of all.
func serves(st cluster.State, node string, of []string) bool {
	return slices.ContainsFunc(st.Policy.Groups, func(g cluster.GroupPolicy) bool {
		return (len(of) == 0 || slices.Contains(of, g.Name)) && !st.Groups[g.Name].Offline &&
			(st.Groups[g.Name].Owner == node || g.HasHotStandby() && g.IsPossibleOwner(node))
	})
}

// Warnings are for the status of the cluster. A web server that does not run is none, as long as another one does: it
// may be a cold standby.
func (k *Keeper) Warnings() (out []string) {
	st := k.state.State()
	k.mu.Lock()
	leads := len(k.looked) > 0 // the answers of another node may be older than the end of a drain
	dead := slices.DeleteFunc(slices.Clone(k.tables), func(b Balancer) bool {
		return !leads || slices.ContainsFunc(b.URLs, func(url string) bool {
			return !k.answers[url].off || k.Clock().Sub(k.answers[url].offSince) < restartTime
		})
	})
	k.mu.Unlock()
	told := Down(st.Events) // also while httpd tries a member again, or no client asks
	for _, subject := range slices.Sorted(maps.Keys(told)) {
		out = append(out, told[subject].Reason.Text+"; start httpd, or look at its log and its way to the Tomcats")
	}
	for _, b := range dead { // in a maintenance that is not told
		if !b.isResource(k.Behind) && told[b.subject()] == nil {
			out = append(out, fmt.Sprintf("balancer %s: no web server runs at %s; start it", b.Name,
				strings.Join(b.URLs, " or ")))
		}
	}
	for _, s := range k.Servers() { // other faults of a member are those of its service, and told there
		if s.Fault {
			out = append(out, fmt.Sprintf("balancer %s: %s: %s; %s", s.Name, s.URL, s.Why, s.Advice))
		}
		served := map[string]bool{} // those with a member that should serve
		for _, m := range s.Members {
			t := cluster.BalancerMember{Node: m.Node, Server: s.URL, Balancer: m.Balancer, Name: m.Name}
			foreign := m.Activation != httpd.Active && !slices.Contains(st.Balancing.Disabled, t)
			if leads && m.Node != "" && m.Fault && (foreign || k.misses(s.URL, m)) && aimOf(st, m.Node) == aimActive {
				out = append(out, fmt.Sprintf("balancer %s: %s at %s: %s; %s", s.Name, m.Name, s.URL, m.Why, m.Advice))
			}
			if now := m.Activation == httpd.Active && m.State != httpd.Error && !m.Lost; now || serves(st, m.Node, nil) {
				served[m.Balancer] = served[m.Balancer] || now
			}
		}
		for _, name := range slices.Sorted(maps.Keys(served)) {
			if !served[name] {
				out = append(out, fmt.Sprintf("balancer %s: no member of %s at %s gets requests and is healthy; `hactl balancer "+
					"status` shows why", s.Name, name, s.URL))
			}
		}
	}
	return out
}

// portOf is the port of a status page, whose address package config has checked.
func portOf(page string) int {
	u, _ := url.Parse(page)
	port, _ := net.LookupPort("tcp", cmp.Or(u.Port(), u.Scheme))
	return port
}

// Inactive are the members of a node that somebody else has taken out.
func (k *Keeper) Inactive(node string) (out []cluster.BalancerMember) {
	st := k.state.State()
	for _, s := range k.Servers() {
		for _, m := range s.Members {
			t := cluster.BalancerMember{Node: node, Server: s.URL, Balancer: m.Balancer, Name: m.Name}
			if m.Node == node && m.Activation != httpd.Active && !slices.Contains(st.Balancing.Disabled, t) {
				out = append(out, t)
			}
		}
	}
	return out
}

// Last names a balancer that would have nobody left without a node, and so goes on sending requests there; empty: none.
func (k *Keeper) Last(node string) string {
	for _, s := range k.Servers() {
		for _, m := range s.Members {
			if m.Node == node && m.Activation == httpd.Active && !slices.ContainsFunc(s.Members, func(o Member) bool {
				return o.Balancer == m.Balancer && o.Node != node && o.Activation == httpd.Active &&
					!o.State.Failed() && !o.Lost
			}) {
				return m.Balancer
			}
		}
	}
	return ""
}

// Has reports whether a node has a member, as far as the web servers have said so. most is how long it may take until
// clients have left it.
func (k *Keeper) Has(node string) (has bool, most time.Duration) {
	for _, s := range k.Servers() {
		has = has || slices.ContainsFunc(s.Members, func(m Member) bool { return m.Node == node })
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	longest := Drain{}
	for _, b := range k.tables {
		if b.Sessions+b.Requests > longest.Sessions+longest.Requests {
			longest = b.Drain
		}
	}
	return has, longest.Sessions + longest.Requests
}
