package scheduler

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// choice chooses the owners of groups, and knows what has been placed so far. It lives for one call.
type choice struct {
	facts
	placed map[string]map[string][]string // anti-affinity class -> node -> groups of it there

	candidates []*candidate // every member, by name
	candidate  map[string]*candidate
}

// candidate is a member as a possible owner. Values that are the same for every group are computed once: with a
// thousand groups and 64 nodes they would be computed 64,000 times.
type candidate struct {
	name    string
	barred  string // why it can take no group; checked before the policy of the group
	resting string // why no group is wanted there, unless nothing else serves it
	unfit   string // why it can take no group; checked after the policy
	reports map[string]cluster.GroupReport
	owned   int // groups, the ones placed in this call included
}

func newChoice(p cluster.Policy, s cluster.State, v View, now time.Time) *choice {
	ch := &choice{facts: facts{Cluster{Policy: p, State: s, View: v, Now: now}},
		placed:     map[string]map[string][]string{},
		candidates: make([]*candidate, 0, len(s.Nodes)), candidate: make(map[string]*candidate, len(s.Nodes))}
	for _, name := range slices.Sorted(maps.Keys(s.Nodes)) {
		c := &candidate{name: name, unfit: ch.unfitForAll(name), reports: v.Nodes[name].Report.Groups}
		if s.Nodes[name].Role == cluster.RoleWitness {
			c.barred = "witness"
		}
		switch s.Nodes[name].Admin {
		case cluster.AdminPaused:
			c.resting = "paused"
		case cluster.AdminDrain:
			c.resting = "drained"
		default:
			// A device may answer a moment before the power is gone, and then the node is not silent for long enough yet.
			f := v.Fenced[name]
			if f.Running || ch.Speaking(name) && v.Nodes[name].LastSeen.Sub(f.Ended) <= p.SuspectAfter {
				c.resting = beingFenced
			}
		}
		ch.candidates = append(ch.candidates, c)
		ch.candidate[name] = c
	}
	return ch
}

// unfit returns why the node cannot take the group now; empty if it can.
func (ch *choice) unfit(node string, g cluster.GroupPolicy) string {
	c := ch.candidate[node]
	if c == nil {
		return "not a member"
	}
	return ch.unfitFor(c, &g)
}

func (ch *choice) unfitFor(c *candidate, g *cluster.GroupPolicy) string {
	switch {
	case c.barred != "":
		return c.barred
	case !g.IsPossibleOwner(c.name):
		return "not a possible owner"
	case c.resting != "":
		return c.resting
	}
	return ch.unfitToday(c, g)
}

// unfitToday is unfitFor for a possible owner that no administrator wants to rest.
func (ch *choice) unfitToday(c *candidate, g *cluster.GroupPolicy) string {
	if c.unfit != "" {
		return c.unfit
	}
	r, gs := c.reports[g.Name], ch.State.Groups[g.Name]
	for _, res := range g.Resources { // the node reports an order only when it has learned of it
		if r.StoppedManually == "" && len(gs.OfflineResources) > 0 && gs.Needs(*g, res) && gs.IsResourceOffline(res.Name, c.name) {
			r.StoppedManually = res.Name
		}
	}
	switch {
	case r.Blocked != "":
		return "blocked: " + r.Blocked
	case r.StoppedManually != "":
		return KeptOff(r)
	//safeguard:unfit-target
	case r.Ineligible != "" && !(r.VIPInUse && ch.answered(g)):
		return r.Ineligible
	}
	return ""
}

// unfitForAll returns why a member cannot take any group now; empty if it can.
func (k *facts) unfitForAll(node string) string {
	v := k.View.Nodes[node]
	switch {
	case !k.Speaking(node):
		if v.LastSeen.IsZero() {
			return "not seen since this leader was elected"
		}
		return fmt.Sprintf("silent for %s", timefmt.Duration(k.Now.Sub(v.LastSeen))) // also before its election
	case v.Report.Leaving:
		return "its agent is stopping"
	//safeguard:deaf-target
	case k.deaf(node, deafAfter):
		return isDeaf
	case k.Expired(node):
		return "the voters do not receive its heartbeats, or it does not know yet what it has lost"
	case k.Policy.NeedsFilter && !v.Report.ExpiresInTime():
		return noGate(v.Report)
	}
	return ""
}

// noGate returns why a node cannot enforce the kernel lease that the cluster relies on. That alone does not take a
// group from an owner: its agent reports what it may still do.
func noGate(r cluster.Report) string {
	if r.NoFilterReason == "" {
		return "its kernel does not carry the gate"
	}
	return "its kernel does not carry the gate: " + r.NoFilterReason
}

// rank is the total order of candidates; smaller is better. The same view gives the same order on every leader.
type rank struct {
	unready   int   // what a hot standby lacks
	diskOut   int   // it stays a choice: only the check of the disk may have failed
	unknown   int   // it does not report what of the group runs there
	worked    int   // it is in maintenance: what fails there stays so
	flaps     int   // it was lost again and again lately
	failed    int64 // when the group failed there lately, 0: it did not. The oldest is best
	affine    int   // hosts another group of the same anti-affinity class
	preferred int   // index in preferred_owners, or behind all of them
	groups    int
	node      string
}

// forbidden reports whether enforce_anti_affinity keeps the group from the node.
func (a rank) forbidden(g *cluster.GroupPolicy) bool { return g.EnforceAntiAffinity && a.affine == 1 }

func (a rank) compare(b rank) int {
	return cmp.Or(cmp.Compare(a.unready, b.unready), cmp.Compare(a.diskOut, b.diskOut),
		cmp.Compare(a.unknown, b.unknown), cmp.Compare(a.worked, b.worked), cmp.Compare(a.flaps, b.flaps),
		cmp.Compare(a.failed, b.failed),
		cmp.Compare(a.affine, b.affine),
		cmp.Compare(a.preferred, b.preferred), cmp.Compare(a.groups, b.groups), cmp.Compare(a.node, b.node))
}

const (
	unreported  = "it does not say what runs there"
	beingFenced = "being fenced"
	notReady    = "its standby is not ready"
	diskOut     = "its disk does not work"
)

// unknown reports that a node has not reported what of the group runs there: its agent has just started, or the
// operating system does not respond.
func unknown(g cluster.GroupPolicy, r cluster.GroupReport) bool {
	return slices.ContainsFunc(g.Resources,
		func(res cluster.ResourcePolicy) bool {
			return r.Resources[res.Name].State == cluster.StateInitializing
		})
}

func (ch *choice) rank(c *candidate, g *cluster.GroupPolicy) rank {
	r := rank{preferred: slices.Index(g.PreferredOwners, c.name), groups: c.owned, node: c.name}
	if r.preferred < 0 {
		r.preferred = len(g.PreferredOwners)
	}
	r.unready = ch.lacks(g, c.name)
	if ch.View.Nodes[c.name].Report.DiskFailing {
		r.diskOut = 1
	}
	if unknown(*g, c.reports[g.Name]) {
		r.unknown = 1
	}
	if ch.State.Maintenance.Covering(g.Name, "", c.name) != nil {
		r.worked = 1
	}
	//safeguard:flapping-preferred
	if ch.State.Nodes[c.name].IsQuarantined(ch.View.Wall) {
		r.flaps = 1
	}
	if ch.FailedLately(c.name, g) {
		r.failed = ch.State.Groups[g.Name].FailedOn[c.name].UnixMilli()
	}
	for _, class := range g.AntiAffinity {
		if slices.ContainsFunc(ch.placed[class][c.name], func(other string) bool { return other != g.Name }) {
			r.affine = 1
		}
	}
	return r
}

// choose returns the best owner of the group except one node; rejected lists every other node with the reason.
func (ch *choice) choose(g cluster.GroupPolicy, except, exceptWhy string) (node string,
	rejected []cluster.Rejected) {
	var best rank
	fit := make([]rank, 0, len(ch.candidates))
	rejected = make([]cluster.Rejected, 0, len(ch.candidates))
	for _, c := range ch.candidates {
		why := ch.unfitFor(c, &g)
		if c.name == except {
			why = exceptWhy
		}
		r := ch.rank(c, &g)
		if why == "" && r.forbidden(&g) {
			why = cluster.AntiAffine
		}
		if why != "" {
			rejected = append(rejected, cluster.Rejected{Node: c.name, Why: why, Ineligible: c.name != except})
			continue
		}
		if len(fit) == 0 || r.compare(best) < 0 {
			best = r
		}
		fit = append(fit, r)
	}
	var like rank // the newest rank that was explained, and its text: most nodes are rejected for the same reason
	text := ""
	for _, r := range fit {
		if r == best {
			continue
		}
		if like.node = r.node; text == "" || r != like {
			like, text = r, worse(r, best)
		}
		rejected = append(rejected, cluster.Rejected{Node: r.node, Why: text})
	}
	if len(rejected) == 0 {
		rejected = nil
	}
	return best.node, rejected
}

// rescue is choose for a group that nothing serves, or soon nothing. If no other node can serve it, its addresses may
// also move to a paused or drained node on which its service runs and is ready: the work on that node is not disturbed.
// If no node at all can take it, one does that is being fenced and has come back: a delay, or a device that hangs,
// takes minutes. If the device still acts, the group fails over again.
func (ch *choice) rescue(g cluster.GroupPolicy, except, exceptWhy string) (string, []cluster.Rejected) {
	to, rejected := ch.choose(g, except, exceptWhy)
	instead := func(c *candidate) (string, []cluster.Rejected) {
		rejected = slices.DeleteFunc(rejected, func(r cluster.Rejected) bool { return r.Node == c.name })
		if to != "" {
			rejected = append(rejected, cluster.Rejected{Node: to, Why: notReady})
		}
		return c.name, rejected
	}
	//safeguard:drained-idles
	if g.OnlyAddressesMove() && (to == "" || ch.lacks(&g, to) != lacksNothing) {
		for _, c := range ch.candidates {
			if c.name != except && ch.rescues(c, &g) {
				return instead(c)
			}
		}
	}
	//safeguard:fenced-idles
	for _, c := range ch.candidates {
		if to == "" && c.name != except && c.resting == beingFenced && ch.onlyRests(c, &g) && !ch.off(c.name) &&
			!ch.rank(c, &g).forbidden(&g) {
			return instead(c)
		}
	}
	return to, rejected
}

// rescues reports whether a paused or drained node takes the group if no other node can.
func (ch *choice) rescues(c *candidate, g *cluster.GroupPolicy) bool {
	return g.OnlyAddressesMove() && ch.onlyRests(c, g) && !ch.State.Nodes[c.name].DrainForce && ch.readyStandby(c.name, *g)
}

// onlyRests reports whether nothing but an administrator's order keeps a node from a group.
func (ch *choice) onlyRests(c *candidate, g *cluster.GroupPolicy) bool {
	return c.barred == "" && c.resting != "" && g.IsPossibleOwner(c.name) && ch.unfitToday(c, g) == ""
}

// rested says how a group can come online that only a paused or drained node could take; empty: none could.
// The node that is to give it up does not count.
func (ch *choice) rested(g cluster.GroupPolicy, leaves string) string {
	for _, c := range ch.candidates {
		if ch.onlyRests(c, &g) && c.resting != beingFenced && c.name != leaves {
			return fmt.Sprintf("; `hactl node resume %s` lets it take the group", c.name)
		}
	}
	return ""
}

// worse returns the reason why b was preferred to a.
func worse(a, b rank) string {
	switch {
	case a.unready != b.unready:
		return notReady
	case a.diskOut != b.diskOut:
		return diskOut
	case a.unknown != b.unknown:
		return unreported
	case a.worked != b.worked:
		return "it is in maintenance"
	case a.flaps != b.flaps:
		return "it was lost again and again lately"
	case a.failed != b.failed:
		return "the group failed there lately"
	case a.affine != b.affine:
		return cluster.AntiAffine
	case a.preferred != b.preferred:
		return b.node + " is preferred"
	case a.groups != b.groups:
		return fmt.Sprintf("owns %d groups, %s %d", a.groups, b.node, b.groups)
	}
	return b.node + " comes first by name"
}

// takeOwned records which node has which group, or is about to.
func (ch *choice) takeOwned(groups []cluster.GroupPolicy) {
	for _, g := range groups {
		if gs := ch.State.Groups[g.Name]; gs.Phase == cluster.PhaseOwned {
			ch.take(gs.Owner, g)
		} else if gs.Phase == cluster.PhaseReleasing && gs.MoveTo != "" {
			ch.take(gs.MoveTo, g)
		}
	}
}

// take records a placement made in this call for the next groups.
func (ch *choice) take(node string, g cluster.GroupPolicy) {
	if c := ch.candidate[node]; c != nil {
		c.owned++
	}
	for _, class := range g.AntiAffinity {
		if ch.placed[class] == nil {
			ch.placed[class] = map[string][]string{}
		}
		ch.placed[class][node] = append(ch.placed[class][node], g.Name)
	}
}
