package balancer

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/app/httpd"
	"hacluster/internal/core/cluster"
)

// activationChange is an update to send to a web server.
type activationChange struct {
	id       cluster.BalancerMember
	balancer Balancer
	member   polledMember // As last reported.
	to       httpd.Activation
}

// drainKey identifies a node in one [[balancer]].
type drainKey struct{ balancer, node string }

// planner holds the inputs of one pass. Its methods perform no I/O.
type planner struct {
	balancers []Balancer
	st        cluster.State
	servers   map[string]serverStatus    // By URL.
	drains    map[drainKey]drainProgress // From the previous pass.
	health    map[service]serviceHealth
	backends  Backends
	now       time.Time
}

// plan is the output of one pass. A member is claimed in the replicated state first, and only a later pass
// disables it. A crash therefore never leaves a member disabled without a record.
type plan struct {
	claim   []cluster.BalancerMember // Members to take out of rotation.
	release []cluster.BalancerMember // Claimed members that are active again or no longer exist.
	abandon []cluster.BalancerMember // Claimed members whose web server is no longer configured.
	changes []activationChange
	drains  map[drainKey]drainProgress
}

// decide compares the state of the web servers with the desired state.
func (pl planner) decide() plan {
	p := plan{drains: map[drainKey]drainProgress{}}
	for _, b := range pl.balancers {
		for _, node := range slices.Sorted(maps.Keys(pl.st.Nodes)) {
			pl.drainNode(&p, b, node)
		}
		for _, url := range b.URLs {
			if pl.servers[url].err == nil {
				pl.ejectUnhealthy(&p, b, url)
				pl.reactivateMembers(&p, b, url)
			}
		}
	}
	for _, id := range pl.st.Balancing.Disabled {
		configured := slices.ContainsFunc(pl.balancers, func(b Balancer) bool { return slices.Contains(b.URLs, id.Server) })
		if !configured {
			p.abandon = append(p.abandon, id)
		}
	}
	return p
}

// nodeDrain collects what one pass learns about a node that is being taken out of rotation.
type nodeDrain struct {
	node    string
	traffic nodeTraffic
	claimed []activationChange // An empty target activation means the drain's current phase.
}

// drainNode takes the members of a paused, drained or stopped node out of rotation.
func (pl planner) drainNode(p *plan, b Balancer, node string) {
	if desiredMode(pl.st, node) == modeActive || pl.st.Nodes[node].Role != cluster.RoleMember {
		return
	}
	d := &nodeDrain{node: node}
	restarting := false
	for _, url := range b.URLs {
		server := pl.servers[url]
		members := slices.DeleteFunc(slices.Clone(server.members), func(m polledMember) bool {
			return b.nodeOf(m, pl.st.Nodes) != node
		})
		switch {
		case server.err == nil:
			inFlight := 0
			for _, m := range members {
				pl.drainMember(p, d, b, url, m)
				inFlight = max(inFlight, m.Busy) // mod_jk reports the total across all balancers.
			}
			d.traffic.inFlight += inFlight
		case server.notRunning:
			if len(members) > 0 && pl.now.Sub(server.notRunningSince) < restartGrace {
				restarting = true
			}
		case len(members) > 0, server.members == nil: // The server uses this node, or has never been reached.
			d.traffic.serverUnreachable = true
		}
	}
	if restarting && d.traffic.members == 0 {
		// The only web server will return with the same users, and with all members active.
		d.traffic.serverUnreachable = true
	}
	if d.traffic.members == 0 && !d.traffic.serverUnreachable {
		return
	}
	if d.traffic.updatePending || len(d.claimed) > 0 {
		d.traffic.lastMember = false // At least one of the node's members can be drained.
	}
	pl.advanceDrain(p, d, b)
}

// drainMember adds one member to d, and claims it if another member can take its requests.
func (pl planner) drainMember(p *plan, d *nodeDrain, b Balancer, url string, m polledMember) {
	id := memberID(d.node, url, m)
	claimed := isClaimed(pl.st, id)
	d.traffic.members++
	d.traffic.requests += m.Requests
	if claimed && m.Activation == httpd.Stopped {
		d.traffic.stopped = true
	}

	alt := pl.findAlternatives(*p, b, url, m)
	// A stale error is ignored, unless this drain has relied on that before and a request then failed.
	retryFailed := claimed && pl.drains[drainKey{b.Name, d.node}].blocked
	hasAlternative := alt.available || alt.staleError && !retryFailed

	switch {
	//safeguard:balancer-nobody-left
	case claimed && !hasAlternative && pl.canTakeRequests(d.node, m):
		// Using a drained node is better than an outage.
		d.traffic.wouldCauseOutage = true
		d.claimed = append(d.claimed, activationChange{id: id, balancer: b, member: m, to: normalActivation(pl.st, id, m)})
	case claimed:
		d.claimed = append(d.claimed, activationChange{id: id, balancer: b, member: m})
	case m.Activation == httpd.Stopped, !m.IsInRotation() && !hasAlternative:
	// An administrator took the member out of rotation in httpd, and the drain cannot improve on that.
	//
	//safeguard:balancer-last
	case hasAlternative:
		p.claim = append(p.claim, newClaim(d.node, url, m))
		d.traffic.updatePending = true
	case alt.returning:
		d.traffic.updatePending = true
	default:
		d.traffic.lastMember = true
		if alt.expected {
			d.traffic.wouldCauseOutage = true
		}
	}
}

// advanceDrain updates the progress of a drain, and plans a change for each claimed member that lags behind. This
// also corrects a web server that has lost its settings in a restart.
func (pl planner) advanceDrain(p *plan, d *nodeDrain, b Balancer) {
	key := drainKey{b.Name, d.node}
	progress := pl.drains[key]
	for _, c := range d.claimed {
		if c.member.Activation != progress.phase {
			d.traffic.updatePending = true
		}
	}
	progress = progress.next(b.Drain, desiredMode(pl.st, d.node), d.traffic, pl.now)
	for _, c := range d.claimed {
		if c.to == "" {
			c.to = progress.phase
		}
		if c.member.Activation != c.to {
			p.changes = append(p.changes, c)
		}
	}
	p.drains[key] = progress
}

// alternatives describes the other members of a balancer. A field is true if it holds for at least one of them.
type alternatives struct {
	available  bool // It is in rotation, and neither httpd nor the cluster considers it failed.
	staleError bool // It is in rotation and healthy, but no recent request has cleared its error in httpd.
	returning  bool // It is about to be reactivated.
	expected   bool // Its service is supposed to be running, and its node is not drained.
	healthy    bool // It is active, not in error, and known to be healthy.
}

// findAlternatives examines the members that could take over the requests of m.
func (pl planner) findAlternatives(p plan, b Balancer, url string, m polledMember) (alt alternatives) {
	server := pl.servers[url]
	noRecentTraffic := pl.now.Sub(server.usage[m.Balancer].at) >= errorExpiry
	for _, other := range server.members {
		if other.Balancer != m.Balancer || other.Name == m.Name {
			continue
		}
		node := b.nodeOf(other, pl.st.Nodes)
		id := memberID(node, url, other)
		health := pl.health[service{node, other.Port}]
		beingClaimed := slices.ContainsFunc(p.claim, id.IsSame)
		claimed := beingClaimed || isClaimed(pl.st, id)
		active := other.IsInRotation()
		errorExpired := active && other.State.Failed() && noRecentTraffic
		shouldRun := shouldRunService(pl.st, node, pl.backends.GroupsOnPort(other.Port)) // False on a cold standby.
		// httpd reports no error for a stopped service until it has sent a request there, which is rare for a hot spare.
		isStopped := node != "" && len(pl.st.Policy.Groups) > 0 && !shouldRun
		working := active && !other.State.Failed() && !isStopped
		ready := shouldRun && pl.isReady(node, other.Port)

		//safeguard:balancer-lost
		if working && !claimed && !health.lost {
			alt.available = true
		}
		if errorExpired && !claimed && ready {
			alt.staleError = true
		}
		if claimed && desiredMode(pl.st, node) == modeActive && !health.condition.isFailing() {
			alt.returning = true
		}
		if working && ready && !beingClaimed {
			alt.healthy = true
		}
		// This includes a node that is paused or disabled by `hactl balancer`, which may have been forgotten.
		if shouldRun && pl.st.Nodes[node].Admin != cluster.AdminDrain {
			alt.expected = true
		}
	}
	return alt
}

// shouldEject reports whether a member belongs out of rotation because its service is unhealthy. That requires a
// healthy alternative: if all members are unhealthy, as in a database outage, ejecting them gains nothing.
func (pl planner) shouldEject(p plan, b Balancer, url string, m polledMember) bool {
	node := b.nodeOf(m, pl.st.Nodes)
	if desiredMode(pl.st, node) != modeActive || !pl.isUnhealthy(node, m.Port) {
		return false
	}
	//safeguard:balancer-unhealthy
	return pl.findAlternatives(p, b, url, m).healthy
}

// ejectUnhealthy takes unhealthy members out of rotation: first for new sessions, and after sessionGrace for all
// requests.
func (pl planner) ejectUnhealthy(p *plan, b Balancer, url string) {
	for _, m := range pl.servers[url].members {
		if !pl.shouldEject(*p, b, url, m) {
			continue
		}
		id := memberID(b.nodeOf(m, pl.st.Nodes), url, m)
		unhealthyFor := pl.now.Sub(pl.health[service{id.Node, m.Port}].since)
		to := httpd.Disabled
		if m.Activation == httpd.Stopped || unhealthyFor >= sessionGrace {
			to = httpd.Stopped
		}
		switch claimed := isClaimed(pl.st, id); {
		case !claimed && m.IsInRotation():
			p.claim = append(p.claim, newClaim(id.Node, url, m))
		case claimed && m.Activation != to:
			p.changes = append(p.changes, activationChange{id: id, balancer: b, member: m, to: to})
		}
	}
}

// reactivateMembers puts claimed members back into rotation, and releases each claim once httpd confirms that.
func (pl planner) reactivateMembers(p *plan, b Balancer, url string) {
	members := pl.servers[url].members
	for _, id := range pl.st.Balancing.Disabled {
		if id.Server != url {
			continue
		}
		i := slices.IndexFunc(members, func(m polledMember) bool { return m.Balancer == id.Balancer && m.Name == id.Name })
		if i < 0 { // The member was removed from httpd.
			if desiredMode(pl.st, id.Node) == modeActive {
				p.release = append(p.release, id)
			}
			continue
		}
		m := members[i]
		node := id.Node
		if !hasNode(pl.st, node) { // The node was removed, and another one may have replaced it.
			node = b.nodeOf(m, pl.st.Nodes)
		}
		if desiredMode(pl.st, node) != modeActive || pl.shouldEject(*p, b, url, m) {
			continue
		}
		switch normal := normalActivation(pl.st, id, m); {
		case m.Activation == httpd.Active, m.Activation == normal:
			p.release = append(p.release, id)
		case node == "":
		// Keep the claim in case the node rejoins.
		case pl.isReady(node, m.Port) || pl.mustReactivate(*p, b, url, node, m):
			p.changes = append(p.changes, activationChange{id: id, balancer: b, member: m, to: normal})
		}
	}
}

// mustReactivate reports whether a member that is not ready must be reactivated because there is no alternative.
func (pl planner) mustReactivate(p plan, b Balancer, url, node string, m polledMember) bool {
	h := pl.health[service{node, m.Port}]
	if h.condition.isFailing() && !h.lost {
		// The observation is too recent. A new leader cannot judge the alternatives yet either.
		return false
	}
	alt := pl.findAlternatives(p, b, url, m)
	return !alt.available && !alt.healthy
}

// canTakeRequests reports whether a member's service is Ready. Unless the member is already active, that condition
// must also be stable.
func (pl planner) canTakeRequests(node string, m polledMember) bool {
	h := pl.health[service{node, m.Port}]
	return h.condition == Ready && (h.stable || m.Activation == httpd.Active)
}

func (pl planner) isReady(node string, port int) bool {
	h := pl.health[service{node, port}]
	return h.condition == Ready && h.stable
}

func (pl planner) isUnhealthy(node string, port int) bool {
	h := pl.health[service{node, port}]
	return h.condition == Unhealthy && h.stable
}

func hasNode(st cluster.State, node string) bool {
	_, ok := st.Nodes[node]
	return ok
}

// shouldRunService reports whether node is supposed to run any of the named groups, as owner or hot standby. An
// empty list means all groups.
func shouldRunService(st cluster.State, node string, groups []string) bool {
	return slices.ContainsFunc(st.Policy.Groups, func(g cluster.GroupPolicy) bool {
		selected := len(groups) == 0 || slices.Contains(groups, g.Name)
		if !selected || st.Groups[g.Name].Offline {
			return false
		}
		isHotStandby := g.HasHotStandby() && g.IsPossibleOwner(node)
		return st.Groups[g.Name].Owner == node || isHotStandby
	})
}
