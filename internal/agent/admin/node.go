package admin

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/clock"
	"hacluster/internal/cluster"
	"hacluster/internal/scheduler"
	"hacluster/internal/text"
	"hacluster/internal/timefmt"
)

func (b *Backend) nodeAdmin(ctx context.Context, admin cluster.Admin, w api.DrainRequest) (api.Reply, error) {
	theText := map[cluster.Admin]string{cluster.AdminPaused: "is paused: nothing is placed there",
		cluster.AdminDrain: "is drained: what it owns moves away",
		cluster.AdminUp:    "takes groups again"}[admin]
	node := b.Raft.State().Nodes[w.Node]
	if node.Role == cluster.RoleWitness && admin != cluster.AdminUp {
		hint := "stop had there when you need to: " + text.StopCommand("had") + "; the others go on as long as they are a majority"
		if warning := needed(b.Reader.Status(), w.Node); warning != nil {
			hint = warning[0]
		}
		return api.Reply{}, api.Errorf(api.CodeRefused, hint, "node %s is a witness: it owns nothing that could move away",
			w.Node)
	}
	reply := api.Reply{Message: fmt.Sprintf("node %s %s", w.Node, theText),
		Already: node.Admin == admin && node.DrainForce == w.Force && node.DrainTo == w.To &&
			!(admin == cluster.AdminUp && node.IsQuarantined(time.Now()))}
	if left := b.Raft.State().ReleasingGroups(w.Node); admin == cluster.AdminDrain && w.Force && len(left) > 0 {
		reply.Already = false
		reply.Message += "; what does not stop there of group " + strings.Join(left, ", ") + " is killed"
	}
	c := cluster.Proposal{
		Command: cluster.SetNodeAdmin{Node: w.Node, Admin: admin, Force: w.Force},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Text: fmt.Sprintf("node %s %s", w.Node, theText)},
	}
	if admin != cluster.AdminUp && !w.Force {
		view, _ := b.Controller.View()
		if err := ownersCanStore(b.Raft.State(), view, w.Node); err != nil {
			return api.Reply{}, err
		}
	}
	if admin == cluster.AdminDrain {
		drain := cluster.DrainOptions{Timeout: w.Drain, To: w.To}
		c.Command = cluster.SetNodeAdmin{Node: w.Node, Admin: admin, Force: w.Force, Drain: drain}
		reply.Message += b.foresee(c)
		if has, most := b.Balancers.Has(w.Node); has && !w.Force {
			reply.Message += "; its clients may finish first, for " + timefmt.Duration(most) + " at most"
			reply.Finish = most
		}
		reply.Warnings = append(needed(b.Reader.Status(), w.Node), otherFiles(ctx, b, w)...)
	} else if admin == cluster.AdminUp && !reply.Already {
		reply.Message += b.foresee(c) // a failback
	}
	if m := b.Raft.State().Maintenance.Covering("", "", w.Node); m != nil && admin == cluster.AdminUp {
		reply.Warnings = []string{"a service that fails on " + w.Node + " is not restarted, and nobody is told: " +
			api.DescribeMaintenance(*m)}
	}
	if reply.Already {
		return reply, nil
	}
	return reply, b.Controller.Submit(ctx, w, c)
}

// ownersCanStore refuses to let a node rest if no node would be left for the group of an owner whose disk does not
// work. This very order would end the agent there.
func ownersCanStore(st cluster.State, view scheduler.View, rests string) error {
	for _, g := range st.Policy.Groups {
		owner := st.Groups[g.Name].Owner
		if !view.Nodes[owner].Report.DiskFailing {
			continue
		}
		others := slices.DeleteFunc(st.PossibleOwners(g), func(node string) bool { return node == owner })
		takes := func(node string) bool { return node != rests && st.Nodes[node].Admin == cluster.AdminUp }
		if len(others) == 0 || slices.ContainsFunc(others, takes) {
			continue
		}
		first := "hactl node drain " + owner
		for _, node := range others {
			if st.Nodes[node].Admin != cluster.AdminUp {
				first = "hactl node resume " + node
			}
		}
		return api.Errorf(api.CodeRefused, "repair that disk, or run `"+first+"` first",
			"the disk of %s does not work, and no node would be left for its group %s", owner, g.Name)
	}
	return nil
}

// needed warns that the cluster needs the vote of a node that is being drained: its drain is safe, its reboot is not.
func needed(st api.Status, node string) []string {
	if !st.ShutdownLosesQuorum(node) {
		return nil
	}
	return []string{fmt.Sprintf("do not stop %s or had there before another voter is back: without its vote there is no "+
		"majority, and no group is served", node)}
}

// foresee describes what this leader would do about the groups of a node after a command about it, to end a
// message.
func (b *Backend) foresee(c cluster.Proposal) (text string) {
	if view, leads := b.Controller.View(); leads {
		for _, line := range scheduler.PreviewNodeCommand(b.Raft.State(), view, b.Clock(), c) {
			text += "; " + line
		}
	}
	return text
}

// remove removes a node for good. A living one must be drained first; for a dead one the administrator must confirm
// that it is dead.
func (b *Backend) remove(ctx context.Context, w api.RemoveNodeRequest) (api.Reply, error) {
	st := b.Raft.State()
	quorum := concerned(b.Reader.Status(), w.Node)
	//safeguard:majority-removed
	if (!w.Force || stranded(quorum)) && b.up(ctx, w.Node, 0) {
		owns, why := st.Nodes[w.Node].Role != cluster.RoleWitness, ""
		if quorum.Alive <= quorum.Needed {
			why = ", and the others need its vote: do not stop it"
		}
		return api.Reply{}, api.Errorf(api.CodeRefused, howToRemove(w.Node, owns, quorum), "node %s is up%s", w.Node, why)
	}
	if err := ownsNothing(ctx, b, st, w); err != nil {
		return api.Reply{}, err
	}
	if refusal := b.Controller.Members.CheckNoFencing(w.Node); refusal != nil {
		return api.Reply{}, refusal
	}
	if w.Node == b.Node && !w.DryRun {
		if err := b.Raft.TransferLeadership(ctx, ""); err != nil { // on a busy machine the next try may succeed
			return api.Reply{}, api.UntriedErrorf("another member must be up and have a vote. With two members, drain this node first",
				"node %s leads the cluster and cannot remove itself: %v", w.Node, err)
		}
		return api.Reply{}, api.UntriedErrorf("drain it, and repeat the command",
			"node %s leads and cannot remove itself; another node leads now", w.Node)
	}
	// A removed node is refused at once. Where its vote is needed, the leader has to take that before it steps down.
	if quorum.Alive <= quorum.Needed && !w.DryRun && !b.Controller.Members.CanRemoveNow(w.Node) {
		return api.Reply{}, api.UntriedErrorf("try again in some seconds; if it stays so, switch that node off and see "+
			"`hactl quorum force`", "node %s is not removed yet: the voters have to confirm a change first", w.Node)
	}
	reply := api.Reply{Message: fmt.Sprintf("node %s is removed; its certificate is refused from now on", w.Node)}
	c := cluster.Proposal{
		Command: cluster.RemoveNode{Node: w.Node, Force: w.Force},
		Reason:  cluster.Reason{Rule: cluster.RuleNode, Text: fmt.Sprintf("an administrator removed node %s", w.Node)},
	}
	if st.Nodes[w.Node].Role == cluster.RoleWitness {
		c.Reason.Cause = cluster.CauseWitness
	}
	if quorum.Voters == 3 && len(st.Nodes) == 3 {
		reply.Warnings = []string{"two voters are left: when one of them is stopped, no group is served; join a third node"}
		if after, _ := st.Apply(c); after.UsesDynamicQuorum() {
			reply.Warnings = []string{"two members without a witness are left. If the owner crashes, the service is down " +
				"until you run `hactl quorum force`. For automatic failover, join a witness."}
		}
	}
	if err := b.Controller.Submit(ctx, w, c); err != nil || w.DryRun {
		return reply, err
	}
	if err := b.Controller.Members.Remove(ctx, w.Node); err != nil {
		return reply, api.Errorf(api.CodeNoQuorum, "the leader goes on trying",
			"node %s is removed from the state, but not from the voters yet: %v", w.Node, err)
	}
	return reply, nil
}

// detour is how long a node may be silent until it reaches the leader by way of a third one, with room to spare.
const detour = 4 * time.Second

// ownsNothing refuses to remove an owner, unless an administrator says that it is dead. One that is up has to give its
// groups away first: once it is removed, nobody learns whether they have stopped there.
func ownsNothing(ctx context.Context, b *Backend, st cluster.State, w api.RemoveNodeRequest) error {
	for _, name := range slices.Sorted(maps.Keys(st.Groups)) {
		switch {
		case st.Groups[name].Owner != w.Node:
		case !w.Force:
			return api.Errorf(api.CodeRefused, "move the group away first; if "+w.Node+" is certainly powered off and "+
				"will not return, repeat with --force", "node %s owns group %s", w.Node, name)
		case b.up(ctx, w.Node, detour):
			return api.Errorf(api.CodeRefused, "first run `hactl node drain "+w.Node+" --wait`, or `hactl group offline "+
				name+" --wait`, or switch that machine off, or cut a stolen one off",
				"node %s is up and owns group %s", w.Node, name)
		}
	}
	return nil
}

// concerned is the quorum that misses a node when that is removed: none without a vote.
func concerned(st api.Status, node string) api.Quorum {
	switch n, err := st.FindNode(node); {
	case err == nil && !n.Voter:
		return api.Quorum{Alive: 1}
	case err == nil && n.State == api.NodeDown: // its heartbeats may only be late
		st.Quorum.Alive++
	}
	return st.Quorum
}

// howToRemove says how to remove a node that is up. Where the others have no majority without its vote, they could not
// remove it once it is stopped.
func howToRemove(node string, owns bool, q api.Quorum) string {
	needed, first := q.Alive <= q.Needed, ""
	if owns {
		first = fmt.Sprintf("run hactl node drain %s --wait, then ", node)
	}
	switch {
	case stranded(q):
		return "first bring back a node that is down, or remove it: without " + node + " the others have no majority"
	case needed:
		return first + "repeat with --force while it is up: if it is stopped, the others have no majority"
	}
	return first + "stop had there, then remove it; or repeat with --force"
}

// stranded reports whether the other nodes would have no majority after a node that is up was removed. They could not
// even decide its removal.
func stranded(q api.Quorum) bool { return q.Alive < q.Voters && q.Alive-1 <= (q.Voters-1)/2 }

// up reports whether a node sends heartbeats. For a node that was just stopped it waits until its silence shows, and
// has lasted at least that long.
func (b *Backend) up(ctx context.Context, node string, least time.Duration) bool {
	before, limit := time.Duration(0), max(2*b.Timing().Suspect, least)
	for node != b.Node {
		since, _, _, _ := b.Controller.NodeReports()
		last, heard := since[node]
		if !heard {
			view, _ := b.Controller.View()
			last = b.Clock().Sub(view.LeaderSince)
		}
		if last >= limit {
			return false
		}
		if last < before || ctx.Err() != nil { // it has sent another heartbeat
			break
		}
		before = last
		clock.Sleep(ctx, 10*time.Millisecond)
	}
	return true
}
