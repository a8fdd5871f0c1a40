package balancer

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/httpd"
)

// answer is the newest answer of one web server.
type answer struct {
	members     []httpd.Member // with err: as it last said; nil: it never did
	err         error
	off         bool      // no web server runs there: it sends nobody anywhere
	offSince    time.Time // a restart counts from here, also at the end of a long boot
	silentSince time.Time // an outage counts from here: it is off, broken or silent; zero: none
	cutSince    time.Time // or from here: see Keeper.cutOff; zero: it is not
	used        usage
	missed      map[string]time.Time // see Keeper.missed
}

// usage is how many requests each balancer of a web server has got, and when that number last changed.
type usage map[string]struct {
	requests uint64
	at       time.Time
}

// newest is when any balancer last got a request.
func (u usage) newest() (at time.Time) {
	for _, b := range u { // order-free: the latest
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
	for name, b := range out { // order-free: each separately
		if before, known := u[name]; known && before.requests == b.requests {
			out[name] = before
		}
	}
	return out
}

// service is what a member sends requests to.
type service struct {
	node string
	port int
}

// Condition is what the cluster itself knows of a service.
type Condition int

const (
	Unknown Condition = iota // something on its node is not ready, which may be another application
	Ready                    // it can take requests, or need not run
	Lost                     // it can not, whatever a web server believes that has not asked it lately
	Unwell                   // the same, but it may answer, and then no web server will ever notice
)

func (c Condition) fails() bool { return c == Lost || c == Unwell }

// health is a condition, and for how long it has lasted.
type health struct {
	Condition
	since   time.Time
	settled bool      // it has been so for a while
	failing time.Time // since when it fails, in one way or another; zero: it does not
	lost    bool      // it has failed for a while, and has not been well for a while since
}

// next is one look later.
func (h health) next(c Condition, now time.Time) health {
	if c != h.Condition || h.since.IsZero() {
		h.Condition, h.since = c, now
	}
	if !c.fails() {
		h.failing = time.Time{}
	} else if h.failing.IsZero() {
		h.failing = now
	}
	if h.settled = now.Sub(h.since) >= settleTime; c.fails() {
		h.lost = h.lost || now.Sub(h.failing) >= settleTime
	} else if h.settled {
		h.lost = false
	}
	return h
}

// change is a member that is to be used otherwise.
type change struct {
	cluster.BalancerMember
	table  Balancer
	member httpd.Member
	to     httpd.Activation
}

// place is a node in one [[balancer]].
type place struct{ table, node string }

// world is what a decision is made of.
type world struct {
	tables  []Balancer
	st      cluster.State
	answers map[string]answer // by URL
	leaving map[place]leaving
	health  map[service]health
	behind  func(port int) []string
	now     time.Time
}

// plan is what is to be done. What is in take is recorded first, and carried out by the next plan.
type plan struct {
	take    []cluster.BalancerMember
	give    []cluster.BalancerMember // they get requests again: the record ends
	lost    []cluster.BalancerMember // they stay as they are, because the cluster has nothing to do with them any more
	change  []change
	leaving map[place]leaving
	outages []cluster.Reason // for the history
}

// decide compares what the web servers do with what the state wants of them.
func (w world) decide() plan {
	p := plan{leaving: map[place]leaving{}, outages: w.outages()}
	for _, b := range w.tables {
		for _, node := range slices.Sorted(maps.Keys(w.st.Nodes)) {
			w.leave(&p, b, node)
		}
		for _, url := range b.URLs {
			w.shun(&p, b, url)
			w.restore(&p, b, url)
		}
	}
	for _, t := range w.st.Balancing.Disabled {
		if !slices.ContainsFunc(w.tables, func(b Balancer) bool { return slices.Contains(b.URLs, t.Server) }) {
			p.lost = append(p.lost, t)
		}
	}
	return p
}

// leave takes the members of a node out that is not to get requests.
func (w world) leave(p *plan, b Balancer, node string) {
	if aimOf(w.st, node) == aimActive || w.st.Nodes[node].Role != cluster.RoleMember {
		return
	}
	var c clients
	var mine []change
	restarting := false
	for _, url := range b.URLs {
		ans, busy := w.answers[url], 0
		for _, m := range ans.members {
			if b.node(m, w.st.Nodes) != node {
				continue
			}
			if ans.err != nil {
				c.unsure = c.unsure || !ans.off
				restarting = restarting || ans.off && w.now.Sub(ans.offSince) < restartTime
				continue
			}
			t := cluster.BalancerMember{Node: node, Server: url, Balancer: m.Balancer, Name: m.Name}
			taken := slices.Contains(w.st.Balancing.Disabled, t)
			o := w.others(*p, b, url, m)
			if o.untried && (!taken || !w.leaving[place{b.Name, node}].alone) { // else a request has tried it in vain
				o.serve = true
			}
			c.members++
			busy = max(busy, m.Busy) // mod_jk counts all balancers together
			c.requests += m.Requests
			c.stopped = c.stopped || taken && m.Activation == httpd.Stopped
			switch {
			//safeguard:balancer-nobody-left
			case taken && !o.serve && w.stands(node, m): // better a node that should rest than none
				c.alone, mine = true, append(mine, change{t, b, m, httpd.Active})
			case taken:
				mine = append(mine, change{t, b, m, ""})
			//safeguard:balancer-foreign
			case m.Activation != httpd.Active: // an administrator did that in httpd
			default:
				//safeguard:balancer-last
				if o.serve {
					p.take = append(p.take, t)
				}
				c.untold = c.untold || o.serve || o.soon
				c.last = c.last || !o.serve && !o.soon
				c.alone = c.alone || !o.serve && !o.soon && o.should
			}
		}
		c.busy += busy
		c.unsure = c.unsure || ans.err != nil && !ans.off && ans.members == nil
	}
	c.unsure = c.unsure || restarting && c.members == 0 // it comes back with the same users, and without its orders
	if c.members == 0 && !c.unsure {
		return
	}
	c.last = c.last && !c.untold && len(mine) == 0
	w.advance(p, b, node, c, mine)
}

// advance takes a node that leaves a balancer to its next phase, and changes its members that are in another one.
func (w world) advance(p *plan, b Balancer, node string, c clients, mine []change) {
	a, at := aimOf(w.st, node), place{b.Name, node}
	l := w.leaving[at]
	for _, m := range mine {
		c.untold = c.untold || m.member.Activation != l.phase
	}
	l = l.next(b.Drain, a, c, w.now)
	for _, m := range mine {
		if m.to == "" {
			m.to = l.phase
		}
		if m.member.Activation != m.to { // also of a web server that has forgotten it in a restart
			p.change = append(p.change, m)
		}
	}
	p.leaving[at] = l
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
func (w world) others(p plan, b Balancer, url string, m httpd.Member) (all others) {
	ans := w.answers[url]
	quiet := w.now.Sub(ans.used[m.Balancer].at) >= errorExpiry
	for _, o := range ans.members {
		if o.Balancer != m.Balancer || o.Name == m.Name {
			continue
		}
		t := cluster.BalancerMember{Node: b.node(o, w.st.Nodes), Server: url, Balancer: o.Balancer, Name: o.Name}
		out := slices.Contains(w.st.Balancing.Disabled, t) || slices.Contains(p.take, t)
		rests := aimOf(w.st, t.Node) != aimActive
		gets, fails := !out && o.Activation == httpd.Active, o.State.Failed()
		//safeguard:balancer-lost
		all.serve = all.serve || gets && !fails && !w.lost(t.Node, o.Port)
		runs := serves(w.st, t.Node, w.behind(o.Port)) // not on a cold standby
		all.untried = all.untried || gets && fails && quiet && runs && w.ready(t.Node, o.Port)
		all.soon = all.soon || out && !rests && !w.health[service{t.Node, o.Port}].fails()
		all.better = all.better || o.Activation == httpd.Active && !fails && runs && w.ready(t.Node, o.Port) &&
			!slices.Contains(p.take, t)
		// also one that a pause or an order for the balancer keeps out, which may have been forgotten
		all.should = all.should || runs && w.st.Nodes[t.Node].Admin != cluster.AdminDrain
	}
	return all
}

// shuns reports whether a member is kept out because its service gives wrong answers. Where all of them do, as without
// their database, nothing is gained by that.
func (w world) shuns(p plan, b Balancer, url string, m httpd.Member) bool {
	node := b.node(m, w.st.Nodes)
	//safeguard:balancer-unwell
	return aimOf(w.st, node) == aimActive && w.unwell(node, m.Port) && w.others(p, b, url, m).better
}

// shun takes out the members that it shuns: first for new sessions, then for all requests.
func (w world) shun(p *plan, b Balancer, url string) {
	ans := w.answers[url]
	for _, m := range ans.members {
		if ans.err != nil || !w.shuns(*p, b, url, m) {
			continue
		}
		t := cluster.BalancerMember{Node: b.node(m, w.st.Nodes), Server: url, Balancer: m.Balancer, Name: m.Name}
		to := httpd.Disabled
		if m.Activation == httpd.Stopped || w.now.Sub(w.health[service{t.Node, m.Port}].since) >= sessionGrace {
			to = httpd.Stopped
		}
		switch taken := slices.Contains(w.st.Balancing.Disabled, t); {
		case !taken && m.Activation == httpd.Active:
			p.take = append(p.take, t)
		case taken && m.Activation != to:
			p.change = append(p.change, change{t, b, m, to})
		}
	}
}

// restore puts back what the cluster itself has taken out, and nothing else.
func (w world) restore(p *plan, b Balancer, url string) {
	ans := w.answers[url]
	if ans.err != nil {
		return
	}
	for _, t := range w.st.Balancing.Disabled {
		i := slices.IndexFunc(ans.members, func(m httpd.Member) bool {
			return m.Balancer == t.Balancer && m.Name == t.Name
		})
		node := t.Node
		if i >= 0 && !known(w.st, node) { // it was removed, and another one may have taken its place
			node = b.node(ans.members[i], w.st.Nodes)
		}
		if t.Server != url || aimOf(w.st, node) != aimActive {
			continue
		}
		switch {
		case i >= 0 && w.shuns(*p, b, url, ans.members[i]):
		case i < 0 || ans.members[i].Activation == httpd.Active:
			p.give = append(p.give, t)
		case node == "": // it may come back
		case w.ready(node, ans.members[i].Port) || w.needed(*p, b, url, node, ans.members[i]):
			p.change = append(p.change, change{t, b, ans.members[i], httpd.Active})
		}
	}
}

// needed reports that a member is put back although it is not ready, because no other one serves. A new leader does not
// know that yet of a service that fails.
func (w world) needed(p plan, b Balancer, url, node string, m httpd.Member) bool {
	h, o := w.health[service{node, m.Port}], w.others(p, b, url, m)
	return !o.serve && !o.better && (h.lost || !h.fails())
}

// stands reports that a member can get requests now: it is ready, or gets them already and is not known to fail.
func (w world) stands(node string, m httpd.Member) bool {
	return w.ready(node, m.Port) || m.Activation == httpd.Active && w.health[service{node, m.Port}].Condition == Ready
}

func (w world) ready(node string, port int) bool {
	h := w.health[service{node, port}]
	return h.Condition == Ready && h.settled
}

func (w world) unwell(node string, port int) bool {
	h := w.health[service{node, port}]
	return h.Condition == Unwell && h.settled
}

func (w world) lost(node string, port int) bool { return w.health[service{node, port}].lost }

func known(st cluster.State, node string) bool {
	_, ok := st.Nodes[node]
	return ok
}

// nodes are those of some members, sorted.
func nodes(all []cluster.BalancerMember) []string {
	var out []string
	for _, t := range all {
		out = append(out, t.Node)
	}
	slices.Sort(out)
	return slices.Compact(out)
}
