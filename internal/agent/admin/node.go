package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/scheduler"
	"hacluster/internal/manage/api"
)

var nodeStateMessages = map[cluster.Admin]string{
	cluster.AdminPaused: "is paused: it keeps its groups but does not take over others",
	cluster.AdminDrain:  "is draining: its groups move to other nodes",
	cluster.AdminUp:     "is resumed: it can own groups again",
}

var nodeStatePreviews = map[cluster.Admin]string{
	cluster.AdminPaused: "would be paused: it would keep its groups but not take over others",
	cluster.AdminDrain:  "would be drained: its groups would move to other nodes",
	cluster.AdminUp:     "would be resumed: it could own groups again",
}

var nodeStateEvents = map[cluster.Admin]catalog.Code{
	cluster.AdminPaused: catalog.NodePauseRequested,
	cluster.AdminDrain:  catalog.NodeDrainRequested,
	cluster.AdminUp:     catalog.NodeResumeRequested,
}

// setNodeState pauses, drains or resumes a node. Pause and resume use only the Node and DryRun fields of req.
func (b *Backend) setNodeState(ctx context.Context, admin cluster.Admin, req api.DrainRequest) (api.Reply, error) {
	node := b.Raft.State().Nodes[req.Node]
	message := fmt.Sprintf("node %s %s", req.Node, nodeStateMessages[admin])
	if req.DryRun && node.Admin != admin {
		message = fmt.Sprintf("node %s %s", req.Node, nodeStatePreviews[admin])
	}
	if node.Role == cluster.RoleWitness && admin != cluster.AdminUp {
		hint := "a witness needs no preparation for maintenance. Stop its agent with `" + text.StopCommand("had") + "`. The other nodes keep running as " +
			"long as they have quorum"
		if warning := warnVoteNeeded(b.StatusReader.Status(), req.Node); warning != nil {
			hint = warning[0]
		}
		return api.Reply{}, api.Errorf(api.CodeRefused, hint, "cannot pause or drain node %s: a witness does not run groups",
			req.Node)
	}

	// A node that a run has drained looks the same as one that an administrator has drained, but the run would resume it.
	state := b.Raft.State()
	hasTurn := state.Rolling.Current() != nil && slices.ContainsFunc(state.Rolling.Turns, func(t cluster.RollingTurn) bool {
		return t.Node == req.Node // The rollback of a deployment repeats a finished turn.
	})
	outlastsRun := hasTurn && state.AdminAfterTurn(req.Node) != admin

	unchanged := !outlastsRun && node.Admin == admin && node.DrainForce == req.Force && node.DrainTo == req.To &&
		node.DrainAllowsOlder == req.AllowOlder
	liftsQuarantine := admin == cluster.AdminUp && node.IsQuarantined(time.Now())
	reply := api.Reply{Message: message, Unchanged: unchanged && !liftsQuarantine}
	releasing := b.Raft.State().ReleasingGroups(req.Node)
	if admin == cluster.AdminDrain && req.Force && len(releasing) > 0 {
		reply.Unchanged = false
		reply.Message += ". Resources of group " + strings.Join(releasing, ", ") + " that have not stopped on the " +
			"node are killed"
	}
	c := cluster.Proposal{
		Command: cluster.SetNodeAdmin{Node: req.Node, Admin: admin, Force: req.Force, OutlastsRun: outlastsRun},
		Reason: cluster.Reason{Rule: cluster.RuleNode,
			Message: catalog.New(nodeStateEvents[admin], "node", req.Node, "to", req.To)},
	}
	if admin == cluster.AdminDrain {
		view, _ := b.Controller.View()
		if err := checkCanHandOver(b.Raft.State(), view, req.Node); err != nil {
			return api.Reply{}, err
		}
	}
	switch admin {
	case cluster.AdminDrain:
		if p := b.Balancers.UnidentifiedNodeProblem(req.Node); p.Why != "" && !req.Force {
			return api.Reply{}, api.Errorf(api.CodeRefused, p.Advice, "cannot drain node %s: %s", req.Node, p.Why)
		}
		if !req.Force && !req.AllowOlder {
			var err error
			if reply.Warnings, err = b.refuseOlderFiles(ctx, b.planHandovers("", req.Node, req.To)); err != nil {
				return api.Reply{}, err
			}
		}

		drain := cluster.DrainOptions{Timeout: req.Drain, To: req.To, AllowOlder: req.AllowOlder}
		c.Command = cluster.SetNodeAdmin{Node: req.Node, Admin: admin, Force: req.Force, Drain: drain, OutlastsRun: outlastsRun}
		addMoves(&reply, b.previewMoves(c))
		if hasMember, drainTimeout := b.Balancers.HasMember(req.Node); hasMember && !req.Force {
			reply.Message += ". Its load balancer clients have up to " + timefmt.Duration(drainTimeout) + " to finish"
			reply.DrainTimeout = drainTimeout
		}

		st, status := b.Raft.State(), b.StatusReader.Status()
		view, _ := b.Controller.View()
		reply.Warnings = append(reply.Warnings, warnVoteNeeded(status, req.Node)...)
		for _, g := range status.Groups {
			if g.Owner == req.Node {
				addMoveCost(&reply, &st, view, g, req.To)
			}
		}
	case cluster.AdminUp:
		if !reply.Unchanged {
			addMoves(&reply, b.previewMoves(c)) // Groups may fail back.
		}
		if m := b.Raft.State().Maintenance.Covering("", "", req.Node); m != nil {
			reply.Warnings = []string{"services that fail on " + req.Node + " are not restarted, and no notification is sent: " +
				api.MaintenanceNote(*m).Explain(nil)}
		}
	}
	if reply.Unchanged {
		return reply, nil
	}
	return reply, b.Controller.Submit(ctx, req, c)
}

// checkCanHandOver refuses to drain an owner whose disk fails. The owner could not store the decision, so its groups
// would move at an unexpected time, when the disk works again.
func checkCanHandOver(st cluster.State, view scheduler.View, node string) error {
	for _, g := range st.Policy.Groups {
		if st.Groups[g.Name].Owner == node && view.Nodes[node].Report.DiskFailing {
			why := catalog.New(catalog.MoveOwnerDiskFailing, "node", node, "group", g.Name)
			return api.Errorf(api.CodeRefused, api.HintFor(why), "%s", why)
		}
	}
	return nil
}

// warnVoteNeeded returns a warning if the cluster needs the vote of node for quorum. Draining such a node is
// safe, but rebooting it is not.
func warnVoteNeeded(st api.Status, node string) []string {
	if !st.ShutdownLosesQuorum(node) {
		return nil
	}
	return []string{fmt.Sprintf("do not shut down %s or stop its agent until another voter is back. Without its vote "+
		"the cluster loses quorum and stops all groups", node)}
}

// previewMoves returns the moves that a change of a node's state would cause.
func (b *Backend) previewMoves(c cluster.Proposal) []catalog.Message {
	if view, leads := b.Controller.View(); leads {
		return scheduler.PreviewNodeCommand(b.Raft.State(), view, b.Clock(), c)
	}
	return nil
}

// addMoves adds the result of previewMoves to a reply.
func addMoves(reply *api.Reply, moves []catalog.Message) {
	for _, move := range moves {
		reply.Message += "; " + move.String()
		reply.Outage = reply.Outage || move.Code == catalog.PreviewColdMove
	}
}

// removeNode permanently removes a node from the cluster. Removing a node that is up, or a dead node that
// still owns groups, requires Force.
func (b *Backend) removeNode(ctx context.Context, req api.RemoveNodeRequest) (api.Reply, error) {
	st := b.Raft.State()
	// The removal of a member is committed with the witness vote, which the remaining member holds only if the
	// other one is down.
	if st.HasWitnessStore() && b.isSendingHeartbeats(ctx, req.Node, 0) {
		return api.Reply{}, api.Errorf(api.CodeRefused, "stop had on "+req.Node+", or run `hactl witness remove` first",
			"cannot remove node %s while it is up, because the cluster has a witness store", req.Node)
	}
	quorum := quorumForRemoval(b.StatusReader.Status(), req.Node)
	voteNeeded := quorum.Alive <= quorum.Needed
	//safeguard:majority-removed
	mustBeDown := !req.Force || removalLosesQuorum(quorum)
	if mustBeDown && b.isSendingHeartbeats(ctx, req.Node, 0) {
		isMember := st.Nodes[req.Node].Role != cluster.RoleWitness
		why := ""
		if voteNeeded {
			why = ". Do not stop it, because the cluster needs its vote for quorum"
		}
		return api.Reply{}, api.Errorf(api.CodeRefused, removalAdvice(req.Node, isMember, quorum), "cannot remove node %s while it is up%s",
			req.Node, why)
	}
	if err := b.checkOwnsNoGroups(ctx, st, req); err != nil {
		return api.Reply{}, err
	}
	if refusal := b.Controller.Members.CheckNoFencing(req.Node); refusal != nil {
		return api.Reply{}, refusal
	}
	if req.Node == b.Node && !req.DryRun {
		return api.Reply{}, b.stepDownForRemoval(ctx)
	}
	// The cluster rejects a removed node immediately. If quorum depends on the node's vote, the leader must
	// be able to change the voters right away, before it loses quorum and steps down.
	if voteNeeded && !req.DryRun && !b.Controller.Members.CanRemoveNow(req.Node) {
		return api.Reply{}, api.RetryableErrorf("try again in a few seconds. If the error persists, power off the node "+
			"and see `hactl cluster force-quorum --help`", "cannot remove node %s yet: the voters must first confirm a pending change", req.Node)
	}
	reply := api.Reply{Message: fmt.Sprintf("removed node %s and revoked its certificate", req.Node)}
	c := cluster.Proposal{
		Command: cluster.RemoveNode{Node: req.Node, Force: req.Force},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Message: catalog.New(catalog.NodeRemoved, "node", req.Node)},
	}
	if quorum.Voters == 3 && len(st.Nodes) == 3 {
		reply.Warnings = []string{"only two voters remain. If either one stops, the cluster loses quorum and stops all " +
			"groups. Add a third node"}
		if after, _ := st.Apply(c); after.UsesDynamicQuorum() {
			reply.Warnings = []string{"only two members and no witness remain. If the owner crashes, the service is " +
				"down until you run `hactl cluster force-quorum`. For automatic failover, add a witness node, " +
				"or use a file share or cloud storage with `hactl witness set`."}
		}
	}
	if err := b.Controller.Submit(ctx, req, c); err != nil || req.DryRun {
		return reply, err
	}
	if err := b.Controller.Members.Remove(ctx, req.Node); err != nil {
		return reply, api.Errorf(api.CodeNoQuorum, "no action is needed: the leader keeps retrying",
			"node %s was removed from the cluster, but is still a Raft voter: %v", req.Node, err)
	}
	return reply, nil
}

// stepDownForRemoval transfers leadership, because a leader cannot remove itself. It always returns an error that
// allows the client to retry the request.
func (b *Backend) stepDownForRemoval(ctx context.Context) error {
	if err := b.Raft.TransferLeadership(ctx, ""); err != nil { // On a busy machine, a retry may succeed.
		return api.RetryableErrorf("make sure that another member is up and is a voter. In a cluster with two members, "+
			"drain this node first",
			"node %s is the leader and cannot remove itself, and the transfer of leadership failed: %v", b.Node, err)
	}
	return api.RetryableErrorf("drain the node and run the command again",
		"node %s was the leader and cannot remove itself. Leadership has been transferred to another node", b.Node)
}

// relayTimeout is a generous bound on how long a node needs to reach the leader through a third node after
// their direct connection has failed.
const relayTimeout = 4 * time.Second

// checkOwnsNoGroups refuses to remove the owner of a group, unless the node is down and the request is
// forced. A running node must release its groups first, because after its removal the cluster cannot learn
// whether they have stopped.
func (b *Backend) checkOwnsNoGroups(ctx context.Context, st cluster.State, req api.RemoveNodeRequest) error {
	for _, name := range slices.Sorted(maps.Keys(st.Groups)) {
		switch {
		case st.Groups[name].Owner != req.Node:
		case !req.Force:
			return api.Errorf(api.CodeRefused, "switch the group over to another node first. If you are certain that "+req.Node+" is powered off permanently, "+
				"run the command again with --force", "cannot remove node %s: it owns group %s", req.Node, name)
		case b.isSendingHeartbeats(ctx, req.Node, relayTimeout):
			return api.Errorf(api.CodeRefused, "first run `hactl node drain "+req.Node+" --wait` or `hactl group offline "+
				name+" --wait`, or power off the node. If the node is compromised, disconnect it from the network",
				"cannot remove node %s: it is up and owns group %s", req.Node, name)
		}
	}
	return nil
}

// quorumForRemoval returns the quorum by which to judge the removal of node, assuming that the node is up.
// For a non-voter it returns a quorum that no removal can break.
func quorumForRemoval(st api.Status, node string) api.Quorum {
	switch n, err := st.FindNode(node); {
	case err == nil && !n.Voter:
		return api.Quorum{Alive: 1}
	case err == nil && n.State == api.NodeDown: // Its heartbeats may only be late.
		st.Quorum.Alive++
	}
	return st.Quorum
}

// removalAdvice explains how to remove a node that is up. If quorum depends on its vote, the node must keep
// running, because the remaining nodes could not commit the removal.
func removalAdvice(node string, isMember bool, q api.Quorum) string {
	first := ""
	if isMember {
		first = fmt.Sprintf("run `hactl node drain %s --wait`, then ", node)
	}
	switch {
	case removalLosesQuorum(q):
		return "first start or remove a node that is down. Without " + node + ", the remaining nodes have no quorum"
	case q.Alive <= q.Needed:
		return first + "run the command again with --force while the node is up. If you stop the node first, the " +
			"remaining nodes lose quorum"
	}
	return first + "stop had on the node and run the command again. To remove the node while it is up, add --force"
}

// removalLosesQuorum reports whether the remaining voters would lack quorum after the removal of a live
// voter. They could not even commit that removal.
func removalLosesQuorum(q api.Quorum) bool {
	if q.Alive >= q.Voters {
		return false
	}
	aliveAfter, votersAfter := q.Alive-1, q.Voters-1
	return aliveAfter <= votersAfter/2
}

// isSendingHeartbeats reports whether a node is up. Because the node may have been stopped a moment ago, it
// blocks until either another heartbeat arrives or none has arrived for twice the suspect timeout, and for at
// least minSilence. If ctx is canceled first, the node counts as up.
func (b *Backend) isSendingHeartbeats(ctx context.Context, node string, minSilence time.Duration) bool {
	if node == b.Node {
		return true
	}
	limit := max(2*b.Timing().Suspect, minSilence)
	var previousAge time.Duration
	for {
		heartbeatAges, _, _, _ := b.Controller.NodeReports()
		age, seen := heartbeatAges[node]
		if !seen {
			view, _ := b.Controller.View()
			age = b.Clock().Sub(view.LeaderSince)
		}
		if age >= limit {
			return false
		}
		gotHeartbeat := age < previousAge
		if gotHeartbeat || ctx.Err() != nil {
			return true
		}
		previousAge = age
		clock.Sleep(ctx, 10*time.Millisecond)
	}
}
