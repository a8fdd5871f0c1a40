package main

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
)

func nodeCommand(e *env) *cli.Command {
	action := func(action nodeAction) cli.ActionFunc {
		return withArg("node", func(c *cli.Context, node string) error {
			cmd := &nodeCmd{env: e, Action: action, Node: node, Drain: c.Duration("drain-timeout"), Force: c.Bool("force"),
				Wait: c.Bool("wait"), To: c.String("to"), Failback: c.String("failback"), AllowOlder: c.Bool("allow-older")}
			e.needsWholeWord = action == nodeRemove
			if question := cmd.question(); question != "" {
				if err := e.confirmRequest(c, cmd.request(), question); err != nil {
					return err
				}
			} else if action == nodeDrain && !c.Bool("yes") {
				if err := e.confirmDowntime(c.Context, cmd.request(), moveTimeout, "Drain node "+node+"?"); err != nil {
					return err
				}
			}
			return cmd.run(c.Context)
		})
	}
	force := func(usage string) cli.Flag { return &cli.BoolFlag{Name: "force", Usage: usage} }
	return &cli.Command{Name: "node", Usage: "Show, drain, resume, patch, remove and fence nodes",
		UsageText: "hactl node drain tomcat1 --wait\nhactl node resume tomcat1 --wait",
		Subcommands: []*cli.Command{
			{Name: "list", Usage: "List all nodes",
				UsageText: "hactl node list",
				Action: listAction(e, func(st api.Status) []api.NodeStatus { return st.Nodes },
					func(st api.Status, all []api.NodeStatus) { e.printNodes(all, explain.CurrentOperation(st), false) })},
			nodeShowCommand(e),
			{Name: "pause", Usage: "Prevent a node from taking over more groups", ArgsUsage: "NODE",
				Description: "The groups that the node owns stay on it. To undo this, run `hactl node resume`.",
				UsageText:   "hactl node pause tomcat2",
				Flags:       []cli.Flag{waitFlag, e.dryRunFlag()},
				Action:      action(nodePause)},
			{Name: "drain", Usage: "Pause a node and move its groups to other nodes", ArgsUsage: "NODE",
				Description: "Drain a node before you patch or reboot it. Afterwards, run `hactl node resume`.\n\n" +
					"In a terminal, the command asks for confirmation if a group has a cold standby. " +
					"A group with a hot standby stays on the node until another node is ready. If no other node can " +
					"run that group later, it returns to the drained node, unless you used --force. If a group " +
					"does not start on its new owner, it returns and the drain is canceled. After it has started, a " +
					"group with a cold standby no longer returns to the drained node.\n\n" +
					"With a [[balancer]] in cluster.toml, Apache stops sending new sessions to the node, and the " +
					"drain waits for the existing sessions. With --wait, the command returns when no group and no " +
					"connection is left on the node, and its groups work on other nodes.",
				UsageText: "hactl node drain tomcat1 --wait",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "to", Usage: "Move the groups to `NODE` where possible (default: the best standby)"},
					drainFlag,
					force("Move immediately, even to a standby that is not ready. Groups that no other node can take go " +
						"offline. Asks for confirmation"),
					allowOlderFlag(), yesFlag(), waitFlag, e.dryRunFlag()},
				Action: action(nodeDrain)},
			{Name: "resume", Usage: "Allow a paused or drained node to own groups again", ArgsUsage: "NODE",
				Description: "With --wait, the command returns when the node is ready to take over each of its groups. The " +
					"command also ends the quarantine of a node that has failed repeatedly.",
				UsageText: "hactl node resume tomcat1 --wait\nhactl node resume tomcat1 --failback immediate",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "failback", Value: failbackPolicy, Usage: "Select `WHEN` the drained groups return: " +
						"immediate (as soon as the node is ready) or policy (according to auto_failback)"},
					drainFlag, allowOlderFlag(), waitFlag, e.dryRunFlag()},
				Action: action(nodeResume)},
			patchCommand(e),
			{Name: "remove", Usage: "Remove a node from the cluster permanently", ArgsUsage: "NODE",
				Description: "Revokes the certificate of the node. Asks for confirmation.\n\n" +
					"Warning: Before you use --force on an unreachable node that owns a group, make sure that the " +
					"machine is powered off. Otherwise its services can run on two nodes.",
				UsageText: "hactl node remove tomcat3",
				Flags: []cli.Flag{force("Remove the node even if it is up, or if it is down and still owns a group"), yesFlag(),
					e.dryRunFlag()},
				Action: action(nodeRemove)},
			rejoinCommand(e),
			fenceCommand(e),
		}}
}

type nodeAction int

const (
	nodePause nodeAction = iota
	nodeDrain
	nodeResume
	nodeRemove
)

// Values of --failback.
const (
	failbackPolicy    = "policy"
	failbackImmediate = "immediate"
)

// nodeCmd implements `hactl node pause`, `drain`, `resume` and `remove`.
type nodeCmd struct {
	env    *env
	Action nodeAction
	Node   string
	Drain  time.Duration
	To     string // The preferred destination for a drain.
	Force  bool
	Wait   bool

	AllowOlder bool   // Move groups even to a node that has older files.
	Failback   string // The value of --failback for resume.

	drainedGroups []string // The groups that the node owned before the drain.
}

// question returns the confirmation prompt, or "" if the action needs no confirmation.
func (cmd *nodeCmd) question() string {
	switch {
	case cmd.Action == nodeRemove:
		return "Remove node " + cmd.Node + " from the cluster permanently?"
	case cmd.Action == nodeDrain && cmd.Force:
		return "A forced drain can cause downtime. Drain node " + cmd.Node + "?"
	}
	return ""
}

func (cmd *nodeCmd) run(ctx context.Context) error {
	switch cmd.Failback {
	case "", failbackPolicy:
	case failbackImmediate:
		return cmd.resumeWithFailback(ctx)
	default:
		return usagef("use --failback immediate or --failback policy", "unknown --failback value %q", cmd.Failback)
	}
	return cmd.submitRequest(ctx)
}

// resumeWithFailback resumes the node and moves back the groups whose last move was its drain.
func (cmd *nodeCmd) resumeWithFailback(ctx context.Context) error {
	cmd.Wait = !cmd.env.DryRun
	if err := cmd.submitRequest(ctx); err != nil {
		return err
	}
	st, err := cmd.env.fetchStatus(ctx)
	if err != nil {
		return err
	}
	for _, g := range st.Groups {
		if !wasDrainedFrom(g, cmd.Node) || g.Owner == cmd.Node || g.Offline {
			continue
		}
		if cmd.env.DryRun {
			reply := api.Reply{Message: fmt.Sprintf("group %s moves back to %s when that node is ready", g.Name, cmd.Node)}
			if err := cmd.env.handleReply(ctx, reply, false, nil); err != nil {
				return err
			}
			continue
		}
		if err := (&moveCmd{env: cmd.env, Group: g.Name, To: cmd.Node, Drain: cmd.Drain, Wait: true,
			SkipDrainWait: true, AllowOlder: cmd.AllowOlder}).run(ctx); err != nil {
			return err
		}
	}
	return nil
}

func (cmd *nodeCmd) submitRequest(ctx context.Context) error {
	if cmd.Action == nodeDrain && cmd.Wait {
		cmd.env.ExtraWait = cmd.Drain
		before, err := cmd.env.fetchStatus(ctx)
		if err != nil {
			return err
		}
		if n, err := before.FindNode(cmd.Node); err == nil {
			cmd.drainedGroups = slices.Clone(n.Groups)
			for _, g := range before.Groups {
				if n.State != api.NodeUp && wasDrainedFrom(g, n.Name) { // An earlier attempt has moved it.
					cmd.drainedGroups = append(cmd.drainedGroups, g.Name)
				}
			}
		}
		cmd.env.watchMoves(before, cmd.drainedGroups...)
	}
	reply, err := cmd.env.send(ctx, cmd.request())
	if err != nil {
		return err
	}
	cmd.env.printImpact(reply)
	return cmd.env.handleReply(ctx, reply, cmd.Wait, cmd.goal)
}

func (cmd *nodeCmd) request() api.Request {
	switch cmd.Action {
	case nodeDrain:
		return api.DrainRequest{Node: cmd.Node, To: cmd.To, Force: cmd.Force, Drain: cmd.Drain, AllowOlder: cmd.AllowOlder}
	case nodeResume:
		return api.ResumeRequest{Node: cmd.Node}
	case nodeRemove:
		return api.RemoveNodeRequest{Node: cmd.Node, Force: cmd.Force}
	default:
		return api.PauseRequest{Node: cmd.Node}
	}
}

// goal is reached when the node is in the requested state.
func (cmd *nodeCmd) goal(st api.Status) (string, bool, error) {
	n, err := st.FindNode(cmd.Node)
	if err != nil {
		return "", false, err
	}
	progress := n.Name + " is " + n.State
	switch cmd.Action {
	case nodeDrain:
		if err := cmd.checkDrainNotCanceled(st, n); err != nil {
			return "", false, err
		}
		if progress, done := drainProgress(st, n); !done {
			return progress, false, nil
		}
		if n.Clients != "" && n.State != api.NodeDown {
			return "waiting for clients to finish on " + n.Name + ": " + n.Clients, false, nil
		}
		return cmd.drainedGroupsOnline(st, n)
	case nodePause:
		return progress, n.State == api.NodePaused || n.State == api.NodeDown, nil
	}
	for _, g := range st.Groups {
		if g.Owner != n.Name || g.Offline {
			continue
		}
		// The group must work on this node, even if other nodes also handle its requests.
		if !g.IsComplete() {
			return progress + ", but " + describeGroup(g), false, nil
		}
	}
	progress, ready := standbyReadiness(st, n)
	return progress, ready, nil
}

// standbyReadiness reports whether a node is up, has its vote and could take over every group that it may
// own.
func standbyReadiness(st api.Status, n api.NodeStatus) (progress string, ready bool) {
	progress = n.Name + " is " + n.State
	if n.State != api.NodeUp {
		return progress, false
	}
	// A script must not stop the next node before this one votes.
	isPair := st.Quorum.Dynamic || st.Quorum.Witness != nil
	if isPair && st.Quorum.Pending != "" {
		return progress + ", but " + st.Quorum.Pending, false
	}
	needsMoreVoters := !st.Quorum.Dynamic && st.Quorum.Voters == st.Quorum.Needed
	isSecondWitness := n.Role == cluster.RoleWitness && hasVotingWitness(st) // It never gets a vote.
	if needsMoreVoters && !n.Voter && !isSecondWitness {
		return progress + ", but is not a voter yet", false
	}
	for _, g := range st.Groups {
		for _, s := range g.Standbys {
			if s.Node == n.Name && shouldBecomeReady(g, s) {
				return fmt.Sprintf("%s, but is not ready to take over group %s: %s", progress, g.Name, s.Why), false
			}
		}
	}
	if n.Clients != "" {
		return progress + ", but " + n.Clients, false
	}
	return progress + " and ready", true
}

// shouldBecomeReady reports whether a standby is not ready although it is expected to be.
func shouldBecomeReady(g api.GroupStatus, s api.StandbyStatus) bool {
	return !s.Ready && !g.Offline && s.Why.Code != catalog.NodeAntiAffinity
}

// drainedGroupsOnline is the last part of the drain goal: the node's groups must be online again. Owning
// nothing is not enough, because that is also true of a node that failed during the drain.
func (cmd *nodeCmd) drainedGroupsOnline(st api.Status, n api.NodeStatus) (string, bool, error) {
	progress := n.Name + " is drained"
	if n.State == api.NodeDown {
		progress = n.Name + " is down and owns no groups"
	}
	for _, g := range st.Groups {
		if g.TrialFrom == n.Name && g.Phase == cluster.PhaseOwned && !cmd.Force {
			verifying := "verifying that group " + g.Name + " works without " + n.Name + ": " + describeGroup(g)
			return cmp.Or(explain.DescribeTransition(g), verifying), false, nil
		}
		switch {
		case !slices.Contains(cmd.drainedGroups, g.Name), g.Offline, isFullyAvailable(g):
		case g.BackingOff:
			return "", false, groupFailedError(g)
		case cmd.Force && g.Phase == cluster.PhaseUnowned:
			progress += "; " + describeGroup(g)
		default:
			return progress + ", but " + describeGroup(g), false, nil
		}
	}
	if isVoteMovingFrom(st, n.Name) {
		return progress + ", but " + st.Quorum.Pending, false, nil
	}
	if st.ShutdownLosesQuorum(n.Name) { // Another voter may have failed during the drain.
		cmd.env.goalWarnings = []string{n.Name + " must not be stopped, because the cluster needs its vote for quorum"}
	}
	cmd.env.goalWarnings = append(cmd.env.goalWarnings, warnAccessNotVerified(st, cmd.drainedGroups...)...)
	return progress, true, nil
}

// checkDrainNotCanceled returns an error if the cluster has canceled the drain of a node, and otherwise nil.
func (cmd *nodeCmd) checkDrainNotCanceled(st api.Status, n api.NodeStatus) error {
	if slices.ContainsFunc(n.Flags, api.IsDrainFlag) { // The incident may still be open from an earlier attempt.
		return nil
	}
	for _, in := range st.Incidents {
		if in.Code == catalog.MoveRolledBack && in.Args["from"] == n.Name {
			return undoneDrainError(n.Name, cmd.drainedGroups, in.Subject.Group, api.HintFor(in.CauseMessage), in.CauseMessage)
		}
	}
	return nil
}

// wasDrainedFrom reports whether the group's last move was caused by draining node.
func wasDrainedFrom(g api.GroupStatus, node string) bool {
	return g.Move != nil && g.Move.From == node && g.Move.Reason.Rule == cluster.RuleDrain
}

// warnAccessAfterDrain warns about the groups that the drain of a node has moved, before the work on that node begins.
func (e *env) warnAccessAfterDrain(st api.Status, node string) {
	for _, g := range st.Groups {
		if wasDrainedFrom(g, node) {
			e.printWarnings(api.Reply{Warnings: warnAccessNotVerified(st, g.Name)})
		}
	}
}

// drainProgress reports whether the node has neither groups nor draining connections left.
func drainProgress(st api.Status, n api.NodeStatus) (progress string, done bool) {
	for _, g := range st.Groups {
		why := ""
		if len(g.Notes) > 0 {
			why = ": " + g.Notes[0].String()
		}
		if step := explain.DescribeTransition(g); step != "" && g.Owner == n.Name {
			return step + why, false
		}
		if g.Owner == n.Name {
			return fmt.Sprintf("%s still owns group %s%s", n.Name, g.Name, why), false
		}
		connections, hasConnections := g.FindNote(catalog.NoteConnectionsDraining)
		if len(n.Groups) == 0 && slices.Contains(n.Flags, api.FlagDraining) && hasConnections {
			return connections.String(), false
		}
	}
	return n.Name + " is drained", len(n.Groups) == 0 && !slices.Contains(n.Flags, api.FlagDraining)
}

func hasVotingWitness(st api.Status) bool {
	return slices.ContainsFunc(st.Nodes, func(n api.NodeStatus) bool { return n.Voter && n.Role == cluster.RoleWitness })
}
