package balancer

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/httpd"
)

// serverStatus is the result of the latest poll of one web server. Each time is zero while its condition does
// not hold.
type serverStatus struct {
	members           []httpd.Member // From the last successful poll, or nil if there was none.
	err               error
	notRunning        bool      // The connection was refused, so the server forwards no requests.
	notRunningSince   time.Time // restartGrace counts from here, even after a long boot.
	unresponsiveSince time.Time // Since when polls are refused, time out or get a 5xx response.
	cutOffSince       time.Time // Since when the server reaches none of its healthy members.
	usage             usage
	unreachableSince  map[string]time.Time // Healthy members that are in error, keyed by "BALANCER MEMBER".
}

// usage holds the request counter of each balancer of a web server, and the time when it last changed.
type usage map[string]struct {
	requests uint64
	at       time.Time
}

// lastRequest returns when any balancer last received a request.
func (u usage) lastRequest() (at time.Time) {
	for _, b := range u { // order-free: finds the maximum
		if b.at.After(at) {
			at = b.at
		}
	}
	return at
}

func (u usage) next(members []httpd.Member, now time.Time) usage {
	out := usage{}
	for _, m := range members {
		b := out[m.Balancer]
		b.requests, b.at = b.requests+m.Requests, now
		out[m.Balancer] = b
	}
	for name, b := range out { // order-free: entries are independent
		if before, known := u[name]; known && before.requests == b.requests {
			out[name] = before
		}
	}
	return out
}

// service identifies the backend of a member.
type service struct {
	node string
	port int
}

// Condition is the state of a service according to the cluster's own probes.
type Condition int

const (
	Unknown   Condition = iota // A resource on the node is not ready, but it may be unrelated.
	Ready                      // The service can handle requests, or is not supposed to run.
	Lost                       // The service cannot handle requests, even if httpd has not noticed yet.
	Unhealthy                  // The service fails its probes but may respond, so httpd never notices.
)

func (c Condition) isFailing() bool { return c == Lost || c == Unhealthy }

// serviceHealth debounces the Condition of a service.
type serviceHealth struct {
	condition    Condition
	since        time.Time
	stable       bool      // The condition has lasted for stableAfter.
	failingSince time.Time // Since when the service is Lost or Unhealthy. Zero otherwise.
	lost         bool      // The service failed for stableAfter and has not had a stable recovery.
}

// next is one look later.
func (h serviceHealth) next(c Condition, now time.Time) serviceHealth {
	if c != h.condition || h.since.IsZero() {
		h.condition, h.since = c, now
	}
	if !c.isFailing() {
		h.failingSince = time.Time{}
	} else if h.failingSince.IsZero() {
		h.failingSince = now
	}
	if h.stable = now.Sub(h.since) >= stableAfter; c.isFailing() {
		h.lost = h.lost || now.Sub(h.failingSince) >= stableAfter
	} else if h.stable {
		h.lost = false
	}
	return h
}

// activationChange is a member that is to be used otherwise.
type activationChange struct {
	id       cluster.BalancerMember
	balancer Balancer
	member   httpd.Member
	to       httpd.Activation
}

// drainKey is a node in one [[balancer]].
type drainKey struct{ balancer, node string }

// planner is what a decision is made of.
type planner struct {
	balancers []Balancer
	st        cluster.State
	servers   map[string]serverStatus // by URL
	drains    map[drainKey]drainProgress
	health    map[service]serviceHealth
	behind    func(port int) []string
	now       time.Time
}

// plan is what is to be done. What is in take is recorded first, and carried out by the next plan.
type plan struct {
	claim   []cluster.BalancerMember
	release []cluster.BalancerMember // they get requests again: the record ends
	abandon []cluster.BalancerMember // they stay as they are, because the cluster has nothing to do with them any more
	changes []activationChange
	drains  map[drainKey]drainProgress
	outages []cluster.Reason // for the history
}

// decide compares what the web servers do with what the state wants of them.
func (w planner) decide() plan {
	p := plan{drains: map[drainKey]drainProgress{}, outages: w.outageEvents()}
	for _, b := range w.balancers {
		for _, node := range slices.Sorted(maps.Keys(w.st.Nodes)) {
			w.leave(&p, b, node)
		}
		for _, url := range b.URLs {
			w.shun(&p, b, url)
			w.restore(&p, b, url)
		}
	}
	for _, t := range w.st.Balancing.Disabled {
		if !slices.ContainsFunc(w.balancers, func(b Balancer) bool { return slices.Contains(b.URLs, t.Server) }) {
			p.abandon = append(p.abandon, t)
		}
	}
	return p
}

// leave takes the members of a node out that is not to get requests.
func (w planner) leave(p *plan, b Balancer, node string) {
	if desiredMode(w.st, node) == modeActive || w.st.Nodes[node].Role != cluster.RoleMember {
		return
	}
	var c nodeTraffic
	var mine []activationChange
	restarting := false
	for _, url := range b.URLs {
		server, busy := w.servers[url], 0
		for _, m := range server.members {
			if b.nodeOf(m, w.st.Nodes) != node {
				continue
			}
			if server.err != nil {
				c.serverUnreachable = c.serverUnreachable || !server.notRunning
				restarting = restarting || server.notRunning && w.now.Sub(server.notRunningSince) < restartGrace
				continue
			}
			t := cluster.BalancerMember{Node: node, Server: url, Balancer: m.Balancer, Name: m.Name}
			taken := slices.Contains(w.st.Balancing.Disabled, t)
			o := w.others(*p, b, url, m)
			if o.untried && (!taken || !w.drains[drainKey{b.Name, node}].blocked) { // else a request has tried it in vain
				o.serve = true
			}
			c.members++
			busy = max(busy, m.Busy) // mod_jk counts all balancers together
			c.requests += m.Requests
			c.stopped = c.stopped || taken && m.Activation == httpd.Stopped
			switch {
			//safeguard:balancer-nobody-left
			case taken && !o.serve && w.stands(node, m): // better a node that should rest than none
				c.wouldCauseOutage, mine = true, append(mine, activationChange{t, b, m, httpd.Active})
			case taken:
				mine = append(mine, activationChange{t, b, m, ""})
			//safeguard:balancer-foreign
			case m.Activation != httpd.Active: // an administrator did that in httpd
			default:
				//safeguard:balancer-last
				if o.serve {
					p.claim = append(p.claim, t)
				}
				c.updatePending = c.updatePending || o.serve || o.soon
				c.lastMember = c.lastMember || !o.serve && !o.soon
				c.wouldCauseOutage = c.wouldCauseOutage || !o.serve && !o.soon && o.should
			}
		}
		c.inFlight += busy
		c.serverUnreachable = c.serverUnreachable || server.err != nil && !server.notRunning && server.members == nil
	}
	c.serverUnreachable = c.serverUnreachable || restarting && c.members == 0 // it comes back with the same users, and without its orders
	if c.members == 0 && !c.serverUnreachable {
		return
	}
	c.lastMember = c.lastMember && !c.updatePending && len(mine) == 0
	w.advance(p, b, node, c, mine)
}

// advance takes a node that leaves a balancer to its next phase, and changes its members that are in another one.
func (w planner) advance(p *plan, b Balancer, node string, c nodeTraffic, mine []activationChange) {
	a, at := desiredMode(w.st, node), drainKey{b.Name, node}
	l := w.drains[at]
	for _, m := range mine {
		c.updatePending = c.updatePending || m.member.Activation != l.phase
	}
	l = l.next(b.Drain, a, c, w.now)
	for _, m := range mine {
		if m.to == "" {
			m.to = l.phase
		}
		if m.member.Activation != m.to { // also of a web server that has forgotten it in a restart
			p.changes = append(p.changes, m)
		}
	}
	p.drains[at] = l
}

// others is what the other members of a balancer do.
type others struct {
	serve   bool // one gets requests, and answers
	untried bool // one would: it is healthy, and was in error when the last request came, which is long ago
	soon    bool // one is about to be put back
	should  bool // none of these, though the service of one is to run now
	better  bool // one gets requests, answers, and is known to be healthy
}

// others looks at the balancer of a member.
func (w planner) others(p plan, b Balancer, url string, m httpd.Member) (all others) {
	server := w.servers[url]
	quiet := w.now.Sub(server.usage[m.Balancer].at) >= errorExpiry
	for _, o := range server.members {
		if o.Balancer != m.Balancer || o.Name == m.Name {
			continue
		}
		t := cluster.BalancerMember{Node: b.nodeOf(o, w.st.Nodes), Server: url, Balancer: o.Balancer, Name: o.Name}
		out := slices.Contains(w.st.Balancing.Disabled, t) || slices.Contains(p.claim, t)
		rests := desiredMode(w.st, t.Node) != modeActive
		gets, fails := !out && o.Activation == httpd.Active, o.State.Failed()
		//safeguard:balancer-lost
		all.serve = all.serve || gets && !fails && !w.lost(t.Node, o.Port)
		runs := shouldRunService(w.st, t.Node, w.behind(o.Port)) // not on a cold standby
		all.untried = all.untried || gets && fails && quiet && runs && w.ready(t.Node, o.Port)
		all.soon = all.soon || out && !rests && !w.health[service{t.Node, o.Port}].condition.isFailing()
		all.better = all.better || o.Activation == httpd.Active && !fails && runs && w.ready(t.Node, o.Port) &&
			!slices.Contains(p.claim, t)
		// also one that a pause or an order for the balancer keeps out, which may have been forgotten
		all.should = all.should || runs && w.st.Nodes[t.Node].Admin != cluster.AdminDrain
	}
	return all
}

// shuns reports whether a member is kept out because its service gives wrong answers. Where all of them do, as without
// their database, nothing is gained by that.
func (w planner) shuns(p plan, b Balancer, url string, m httpd.Member) bool {
	node := b.nodeOf(m, w.st.Nodes)
	//safeguard:balancer-unwell
	return desiredMode(w.st, node) == modeActive && w.unwell(node, m.Port) && w.others(p, b, url, m).better
}

// shun takes out the members that it shuns: first for new sessions, then for all requests.
func (w planner) shun(p *plan, b Balancer, url string) {
	server := w.servers[url]
	for _, m := range server.members {
		if server.err != nil || !w.shuns(*p, b, url, m) {
			continue
		}
		t := cluster.BalancerMember{Node: b.nodeOf(m, w.st.Nodes), Server: url, Balancer: m.Balancer, Name: m.Name}
		to := httpd.Disabled
		if m.Activation == httpd.Stopped || w.now.Sub(w.health[service{t.Node, m.Port}].since) >= sessionGrace {
			to = httpd.Stopped
		}
		switch taken := slices.Contains(w.st.Balancing.Disabled, t); {
		case !taken && m.Activation == httpd.Active:
			p.claim = append(p.claim, t)
		case taken && m.Activation != to:
			p.changes = append(p.changes, activationChange{t, b, m, to})
		}
	}
}

// restore puts back what the cluster itself has taken out, and nothing else.
func (w planner) restore(p *plan, b Balancer, url string) {
	server := w.servers[url]
	if server.err != nil {
		return
	}
	for _, t := range w.st.Balancing.Disabled {
		i := slices.IndexFunc(server.members, func(m httpd.Member) bool {
			return m.Balancer == t.Balancer && m.Name == t.Name
		})
		node := t.Node
		if i >= 0 && !hasNode(w.st, node) { // it was removed, and another one may have taken its place
			node = b.nodeOf(server.members[i], w.st.Nodes)
		}
		if t.Server != url || desiredMode(w.st, node) != modeActive {
			continue
		}
		switch {
		case i >= 0 && w.shuns(*p, b, url, server.members[i]):
		case i < 0 || server.members[i].Activation == httpd.Active:
			p.release = append(p.release, t)
		case node == "": // it may come back
		case w.ready(node, server.members[i].Port) || w.needed(*p, b, url, node, server.members[i]):
			p.changes = append(p.changes, activationChange{t, b, server.members[i], httpd.Active})
		}
	}
}

// needed reports that a member is put back although it is not ready, because no other one serves. A new leader does not
// know that yet of a service that fails.
func (w planner) needed(p plan, b Balancer, url, node string, m httpd.Member) bool {
	h, o := w.health[service{node, m.Port}], w.others(p, b, url, m)
	return !o.serve && !o.better && (h.lost || !h.condition.isFailing())
}

// stands reports that a member can get requests now: it is ready, or gets them already and is not known to fail.
func (w planner) stands(node string, m httpd.Member) bool {
	return w.ready(node, m.Port) || m.Activation == httpd.Active && w.health[service{node, m.Port}].condition == Ready
}

func (w planner) ready(node string, port int) bool {
	h := w.health[service{node, port}]
	return h.condition == Ready && h.stable
}

func (w planner) unwell(node string, port int) bool {
	h := w.health[service{node, port}]
	return h.condition == Unhealthy && h.stable
}

func (w planner) lost(node string, port int) bool { return w.health[service{node, port}].lost }

func hasNode(st cluster.State, node string) bool {
	_, ok := st.Nodes[node]
	return ok
}

// nodeNames are those of some members, sorted.
func nodeNames(all []cluster.BalancerMember) []string {
	var out []string
	for _, t := range all {
		out = append(out, t.Node)
	}
	slices.Sort(out)
	return slices.Compact(out)
}
