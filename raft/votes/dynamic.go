package votes

import (
	"slices"
	"time"

	"hacluster/internal/core/cluster"
)

const (
	// RestoreAfter is how long a node that lost its vote must respond before it gets the vote back.
	RestoreAfter = time.Minute
	// ShutdownWait is how long a graceful shutdown waits for the votes to change. Two changes fit into it.
	ShutdownWait = 40 * time.Second
)

// Shutdown is how far the graceful shutdown of a node has progressed. A restart of the agent is not a shutdown.
type Shutdown int

const (
	Staying      Shutdown = iota // the node is not shutting down
	MovingGroups                 // the node is handing its groups over
	Waiting                      // the node has asked the leader for permission to stop
	Dismissed                    // the node has that permission, and may stop at any moment
)

// Node is a node of the Raft group as the leader sees it.
type Node struct {
	Slot
	HeartbeatAge time.Duration // age of its latest heartbeat; without one, the time since the election
	Responding   time.Duration // how long its heartbeats have arrived without a gap, or 0
	Exiting      bool          // its agent has announced that it exits, for a restart or a shutdown
	Shutdown     Shutdown
	Waited       time.Duration         // time since it began Waiting
	Store        cluster.WitnessReport // from its latest heartbeat
}

// isUp reports whether the node responds and is not about to stop.
func (n Node) isUp() bool { return n.Responding > 0 && !n.Exiting && n.Shutdown != Dismissed }

// isStaying reports whether the node responds and is not shutting down.
func (n Node) isStaying() bool { return n.isUp() && n.Shutdown == Staying }

// isReady reports whether the node could vote or lead now.
func (n Node) isReady() bool { return n.isStaying() && n.Steady && n.CaughtUp }

// View is everything that Decide reads.
type View struct {
	Self  string // the leader
	State cluster.State
	Nodes []Node // the latest Raft configuration, committed or not
	// WitnessStore is the voter of a witness store in that configuration, or "". It is not among Nodes.
	WitnessStore string
	MayChange    bool          // the result of Spacing.AllowsVoterChange
	Lease        time.Duration // A node that has been unreachable for less than this may only be paused.
}

// Plan is what the leader does next. At most one of Promote, Demote and Transfer is set.
type Plan struct {
	Promote  string   // this node gets a vote
	Demote   string   // this node loses its vote
	Transfer string   // this node gets the leadership
	Dismiss  []string // these waiting nodes may stop
	// Dynamic means that dynamic quorum chooses the leader now. No other rule may transfer the leadership.
	Dynamic bool
	Wait    bool // the result may change with time alone
}

// Decide returns the next step towards the right set of voters. Clusters of exactly two members follow the rules of
// dynamic quorum (raft/DESIGN.md), and larger clusters follow Next.
func Decide(v View) Plan {
	p, isPair := pairOf(v)
	var plan Plan
	switch {
	case !isPair:
		plan = v.staticPlan()
	case !slices.Equal(v.voters(), v.State.Voters.Names):
		return Plan{Dynamic: true, Wait: true} // The latest change is not committed yet.
	default:
		plan = p.plan()
	}

	// Even without dynamic quorum, a member waits until the other one casts the witness vote.
	protectsOther := isPair || v.hasWitnessStore() && p.other.Name != ""
	for _, n := range v.Nodes {
		if n.Shutdown == Waiting && (!protectsOther || p.mayStop(n)) {
			plan.Dismiss = append(plan.Dismiss, n.Name)
		}
	}
	//safeguard:votes-not-spaced
	if !v.MayChange {
		plan.Promote, plan.Demote = "", ""
		plan.Wait = true
	}
	return plan
}

// Pending returns the step that the leader will take if the nodes that respond now keep responding.
func Pending(v View) Plan {
	v.MayChange = true
	v.Nodes = slices.Clone(v.Nodes)
	for i := range v.Nodes {
		if n := &v.Nodes[i]; n.Responding > 0 {
			n.Steady, n.CaughtUp, n.Responding = true, true, RestoreAfter
		}
	}
	return Decide(v)
}

// staticPlan is the plan without dynamic quorum.
func (v View) staticPlan() (plan Plan) {
	if v.hasWitnessStore() {
		return v.witnessStorePlan()
	}
	slots := make([]Slot, len(v.Nodes))
	for i, n := range v.Nodes {
		slots[i] = n.Slot
	}
	plan.Promote, plan.Demote, plan.Wait = Next(v.Self, slots)
	return plan
}

// voters returns the sorted names of the voters.
func (v View) voters() (names []string) {
	for _, n := range v.Nodes {
		if n.Voter {
			names = append(names, n.Name)
		}
	}
	if v.WitnessStore != "" {
		names = append(names, v.WitnessStore)
	}
	slices.Sort(names)
	return names
}

// pair is a cluster with dynamic quorum.
type pair struct {
	view        View
	self, other Node // the members
	witness     Node // the witness store, the voting witness, or else the best candidate; zero if there is none
}

// pairOf returns false if dynamic quorum does not apply. That includes the short times during which a member is being
// added to the Raft group, one witness replaces another, or a previous witness store still votes.
func pairOf(v View) (pair, bool) {
	p := pair{view: v}
	for _, n := range v.Nodes {
		switch {
		case n.Name == v.Self:
			p.self = n
		case !n.Witness:
			p.other = n
		case n.Voter && p.witness.Voter:
			return p, false
		case n.Voter, p.witness.Name == "", !p.witness.Voter && n.Responding > p.witness.Responding:
			p.witness = n
		}
	}

	// The store can lose its vote only to two voting members, and a previous store must lose it first.
	if v.WitnessStore != "" && (!p.other.Voter || !v.isCurrentStoreVoting()) {
		return p, false
	}
	if v.State.WitnessStore != nil {
		p.witness = p.storeAsNode()
	}
	return p, v.State.UsesDynamicQuorum() && p.other.Name != ""
}

// plan aims for three voters or one. Two voters are only a step on the way, because both of them are needed.
func (p pair) plan() Plan {
	var plan Plan
	switch {
	case p.other.Voter && p.witness.Voter:
		if !p.shutdownBreaksQuorum() {
			return p.view.staticPlan()
		}
		plan = p.shrink()
	case p.other.Voter:
		plan = p.fromTwoVoters(p.witness)
	case p.witness.Voter:
		plan = p.fromTwoVoters(p.other)
	case p.self.isStaying() && p.isRestorable(p.other) && p.isRestorable(p.witness):
		// The member comes first: with the witness as the second voter, only one member would store the decisions.
		plan.Promote = p.other.Name
	default:
		plan = p.shrink()
	}
	plan.Dynamic, plan.Wait = true, true
	return plan
}

// shutdownBreaksQuorum reports whether one of three voters wants to stop while another is down or stopping too.
func (p pair) shutdownBreaksQuorum() bool {
	waiting, missing := false, 0
	for _, n := range []Node{p.self, p.other, p.witness} {
		if n.Shutdown == Waiting && n.isUp() {
			waiting = true
		}
		if n.Shutdown != Staying || n.Responding == 0 {
			missing++
		}
	}
	return waiting && missing > 1
}

// fromTwoVoters adds the third voter if all three nodes stay. Otherwise it continues towards one voter.
func (p pair) fromTwoVoters(third Node) Plan {
	stopping := slices.ContainsFunc(p.view.Nodes, func(n Node) bool { return n.Voter && n.Shutdown != Staying })
	switch {
	case stopping:
		return p.shrink()
	case p.isNodeJoining():
		return Plan{}
	case third.Name == "":
		return p.shrink()
	case third.isReady():
		return Plan{Promote: third.Name}
	case third.isStaying():
		return Plan{} // The third node is catching up.
	case !p.view.State.Nodes[third.Name].Demoted && third.HeartbeatAge < AbsenceTimeout:
		return Plan{} // The third node has joined, and its agent is about to start.
	}
	return p.shrink()
}

// isNodeJoining reports whether a node is in the state but not in the Raft group, as in the middle of a rejoin.
func (p pair) isNodeJoining() bool {
	admitted := 0
	// order-free: a count
	for _, n := range p.view.State.Nodes {
		if _, revoked := p.view.State.Revoked[n.ID]; !revoked {
			admitted++
		}
	}
	return admitted > len(p.view.Nodes)
}

// isRestorable reports whether a node may get a vote. A node that has just joined does not wait for RestoreAfter.
func (p pair) isRestorable(n Node) bool {
	return n.isReady() && (n.Responding >= RestoreAfter || !p.view.State.Nodes[n.Name].Demoted)
}

// shrink returns the next step towards one voter. The leader never demotes itself: if the entry did not reach the other
// member, neither of them could be elected again. So the future only voter takes the leadership first.
func (p pair) shrink() Plan {
	if p.self.Shutdown == Dismissed || !p.anyMemberRemains() {
		return Plan{}
	}
	if !p.voteBelongsToOther() {
		// The second voter that remains must be able to confirm the change.
		demoteWitnessFirst := p.witness.Voter && p.other.isUp()
		switch {
		case p.other.Voter && !demoteWitnessFirst:
			return Plan{Demote: p.other.Name}
		case p.witness.Voter:
			return Plan{Demote: p.witness.Name}
		}
		return Plan{}
	}
	switch {
	case !p.other.isReady():
		return Plan{}
	case !p.other.Voter:
		return Plan{Promote: p.other.Name}
	case p.witness.Voter && p.view.MayChange: // A new leader would have to wait for a lease before this step.
		return Plan{Demote: p.witness.Name}
	}
	return Plan{Transfer: p.other.Name}
}

// otherRemains reports whether the other member is not shutting down, and responds or may only be paused.
func (p pair) otherRemains() bool {
	return p.other.Shutdown == Staying && p.other.HeartbeatAge < p.view.Lease
}

func (p pair) anyMemberRemains() bool { return p.self.Shutdown == Staying || p.otherRemains() }

// voteBelongsToOther reports whether the other member, and not the leader, should be the only voter.
func (p pair) voteBelongsToOther() bool {
	if !p.otherRemains() {
		return false
	}
	if p.self.Shutdown >= Waiting {
		return true
	}
	if owner := MainOwner(p.view.State); owner != "" {
		return owner == p.other.Name
	}
	isDrained := func(n Node) bool { return p.view.State.Nodes[n.Name].Admin == cluster.AdminDrain }
	return isDrained(p.self) && !isDrained(p.other) // A node is drained before it is removed.
}

// mayStop reports whether a waiting node can stop without taking the quorum from a member that remains.
func (p pair) mayStop(n Node) bool {
	if !n.Voter || !p.anyMemberRemains() {
		return true
	}
	confirmed := 0
	for _, o := range p.view.Nodes {
		// A heartbeat from before the request does not count: its sender may have lost power since.
		//safeguard:shutdown-trusts-old-heartbeat
		seenSinceRequest := o.Name == p.view.Self || o.HeartbeatAge < n.Waited
		if !o.Voter || !o.isStaying() || !seenSinceRequest {
			continue
		}
		confirmed++
		if o.Store.InUse && p.view.isCurrentStoreVoting() {
			confirmed++
		}
	}
	return confirmed >= 2
}

// MainOwner returns the owner of the owned group with the highest priority. Among equal priorities the first name wins.
// It returns "" if no group has an owner.
func MainOwner(st cluster.State) string {
	var main *cluster.GroupPolicy
	for i := range st.Policy.Groups {
		g := &st.Policy.Groups[i]
		if st.Groups[g.Name].Owner == "" {
			continue
		}
		if main == nil || outranks(g, main) {
			main = g
		}
	}
	if main == nil {
		return ""
	}
	return st.Groups[main.Name].Owner
}

func outranks(a, b *cluster.GroupPolicy) bool {
	if a.Priority != b.Priority {
		return a.Priority > b.Priority
	}
	return a.Name < b.Name
}

// ShutdownRequests records which agents have asked this leader for permission to stop. The zero value is empty.
type ShutdownRequests struct{ byNode map[string]request }

type request struct {
	process   string
	since     time.Time
	dismissed bool
}

// Request records the request of an agent process, and reports whether it has been granted.
func (r *ShutdownRequests) Request(node, process string, now time.Time) bool {
	if r.byNode == nil {
		r.byNode = map[string]request{}
	}
	if old, ok := r.byNode[node]; !ok || old.process != process {
		r.byNode[node] = request{process: process, since: now}
	}
	return r.byNode[node].dismissed
}

// Grant records Plan.Dismiss.
func (r *ShutdownRequests) Grant(nodes []string) {
	for _, node := range nodes {
		if req, ok := r.byNode[node]; ok {
			req.dismissed = true
			r.byNode[node] = req
		}
	}
}

// Progress returns Node.Shutdown and Node.Waited. process and leaving come from the node's latest heartbeat.
func (r *ShutdownRequests) Progress(node, process string, leaving bool, now time.Time) (Shutdown, time.Duration) {
	req, ok := r.byNode[node]
	asked := ok && req.process == process
	switch {
	case asked && req.dismissed:
		return Dismissed, 0
	case asked:
		return Waiting, now.Sub(req.since)
	case leaving:
		return MovingGroups, 0
	}
	return Staying, 0
}
