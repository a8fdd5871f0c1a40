package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
	"hacluster/internal/manage/lifecycle"
)

func rollingCommand(e *env) *cli.Command {
	// Without the quotes, PowerShell would treat {node} as a script block.
	const windowsExample = `hactl rolling run -- powershell -File update.ps1 '{node}'`

	return &cli.Command{Name: "rolling", Usage: "Patch or deploy one node at a time, without downtime",
		UsageText: text.Local.Choose("hactl rolling run -- ssh {node} ./install-updates", windowsExample) + "\nhactl rolling status",
		Subcommands: []*cli.Command{
			{Name: "run", Usage: "Drain each node, run a command for it, and resume it", ArgsUsage: "-- COMMAND...",
				Description: "COMMAND runs on this machine, once for each node. {node} and {address} are replaced with the " +
					"name and the address of that node, which are also in the environment variables HAD_NODE and " +
					"HAD_ADDRESS.\n\n" +
					"COMMAND runs without a shell. To run several commands, use " + text.Local.Choose("sh -c", "cmd /c") +
					". The next node is drained only " +
					"when the previous node is ready, every group is available, and the other nodes have quorum. With " +
					"a cold standby, clients have to wait while the service starts on the other node. If it does not " +
					"start there, the group returns and the run stops.\n\n" +
					"If COMMAND fails, the run stops and the node stays drained. Run `hactl rolling end`, repair the " +
					"node, and run `hactl node resume`. If hactl is interrupted, the run waits until you use " +
					"--continue, which repeats the interrupted command.\n\n" +
					"Do not use --reboot with a command that waits for the reboot itself, because the node is resumed " +
					"as soon as it is ready. Without --nodes, a run does not start while a node is paused, drained " +
					"or in maintenance mode.",
				UsageText: text.Local.Choose("hactl rolling run -- ansible-playbook patch.yml --limit {node}", windowsExample) + "\n" +
					text.Local.Choose("hactl rolling run --reboot -- ssh {address} shutdown -r now",
						`hactl rolling run --reboot -- shutdown /r /f /t 0 /m '\\{address}'`),
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "nodes",
						Usage: "Process only `NODES`, separated by commas (default: all nodes, witnesses first and owners last)"},
					&cli.BoolFlag{Name: "reboot", Usage: "Expect the command to reboot the node, and wait until the node is back"},
					&cli.StringFlag{Name: "pre",
						Usage: "Run the shell command `SCRIPT` on this machine before the command for each node"},
					&cli.StringFlag{Name: "post",
						Usage: "Run the shell command `SCRIPT` on this machine after each node is ready again"},
					&cli.DurationFlag{Name: "ready-within", Value: 10 * time.Minute,
						Usage: "Maximum time for a node to become ready after the command"},
					&cli.IntFlag{Name: "max-failed", Usage: "Stop the run when more than `N` nodes have failed"},
					&cli.BoolFlag{Name: "continue", Usage: "Continue an interrupted run. This works on any member"},
					&cli.BoolFlag{Name: "yes", Aliases: []string{"y"},
						Usage: "Do not ask for confirmation before continuing the run of another user or repeating an interrupted " +
							"command"},
					drainFlag, allowOlderFlag(), e.dryRunFlag()},
				Action: func(c *cli.Context) error {
					v := &rollingCmd{env: e, Continue: c.Bool("continue"), Yes: c.Bool("yes"),
						ReadyTimeout: c.Duration("ready-within"),
						Nodes:        parseNameList(c.String("nodes"))}
					if c.IsSet("nodes") && len(v.Nodes) == 0 { // An unset shell variable must not select all nodes.
						return usagef("name the nodes, or omit --nodes to select all nodes", "--nodes is empty")
					}
					v.Run = cluster.RollingRun{Command: c.Args().Slice(), Pre: c.String("pre"), Post: c.String("post"),
						Reboot: c.Bool("reboot"), MaxFailed: c.Int("max-failed"), DrainTimeout: c.Duration("drain-timeout"),
						AllowOlder: c.Bool("allow-older")}
					return v.run(c.Context)
				}},
			{Name: "status", Usage: "Show the progress of the current rolling run",
				UsageText: "hactl rolling status",
				Action: listAction(e, func(st api.Status) *api.RollingStatus { return st.Rolling },
					func(st api.Status, _ *api.RollingStatus) { e.printRollingRun(st) })},
			{Name: "end", Usage: "End the current rolling run, or allow patching again after a failure",
				Description: "The node that was being processed stays drained until you run `hactl node resume`. A " +
					"deployment is rolled back. If you repeat the command, that rollback ends too.",
				UsageText: "hactl rolling end",
				Flags:     []cli.Flag{e.dryRunFlag()},
				Action: withoutArgs(func(c *cli.Context) error {
					return e.submit(c.Context, api.AbortRollingRequest{}, false, nil)
				})},
		}}
}

// rollingCmd implements `hactl rolling run`. The cluster drains and resumes the nodes. This process only runs
// the user's command for each node and reports the result.
type rollingCmd struct {
	env          *env
	Run          cluster.RollingRun
	Nodes        []string // Empty means all nodes.
	Continue     bool
	Yes          bool
	ReadyTimeout time.Duration // How long a node may take to be ready after the command.

	lastStarted   string // The last node for which this process started the command.
	lastSucceeded string // The last node for which the command succeeded.
	lastFailed    string // The last node that this process reported as failed.

	awaitedNode    string // The node that is expected to become ready.
	awaitedSince   time.Time
	warnedSlowNode bool

	progress          *progressPrinter
	unreachableSince  time.Time // It is zero while the agent responds.
	warnedUnreachable bool
}

// trackReachability records the result of a call. It notifies the user when the agent has been unreachable
// for longer than an election takes, and when it responds again.
func (cmd *rollingCmd) trackReachability(err error) {
	switch {
	case err == nil:
		if cmd.warnedUnreachable {
			cmd.env.progressf("the agent is reachable again")
		}
		cmd.unreachableSince, cmd.warnedUnreachable = time.Time{}, false
	case cmd.unreachableSince.IsZero():
		cmd.unreachableSince = time.Now()
	case !cmd.warnedUnreachable && time.Since(cmd.unreachableSince) >= cmd.env.ElectionTimeout:
		cmd.warnedUnreachable = true
		cmd.env.progressf("the agent has been unreachable for %s: %s", timefmt.Duration(time.Since(cmd.unreachableSince)), sanitize(err.Error()))
		cmd.env.progressf("  what to do: if the agent does not come back, press Ctrl-C and run `hactl rolling run " +
			"--continue` on another node")
	}
}

func (cmd *rollingCmd) run(ctx context.Context) error {
	if err := lifecycle.RequireNodePlatform("rolling run"); err != nil {
		return err
	}
	switch {
	case cmd.Continue && (len(cmd.Run.Command) > 0 || len(cmd.Nodes) > 0):
		return usagef("run `hactl rolling run --continue` without them", "--continue cannot be combined with a command "+
			"or --nodes")
	case cmd.Continue && cmd.env.DryRun:
		return usagef("run `hactl rolling status` to see the progress", "--continue cannot be combined with --dry-run")
	case !cmd.Continue && len(cmd.Run.Command) == 0:
		return usagef("for example: `hactl rolling run -- ansible-playbook patch.yml --limit {node}`",
			"\"rolling run\" needs a command after --")
	}
	st, err := cmd.env.fetchStatus(ctx)
	if err != nil {
		return err
	}
	if cmd.Continue {
		if st.Rolling == nil {
			return refusef("run `hactl events` to see the result of the last run", "no rolling run is in progress")
		}
		if st.Rolling.Deployment != nil {
			return refusef("run `hactl rolling status` to see its progress", "the cluster continues a deployment by itself")
		}
		if err := cmd.adoptRun(ctx, st.Rolling.RollingRun); err != nil {
			return err
		}
		return cmd.followRun(ctx)
	}
	return cmd.startRun(ctx, st)
}

// startRun starts a new run for the selected nodes and follows it.
func (cmd *rollingCmd) startRun(ctx context.Context, st api.Status) error {
	for _, n := range st.Nodes {
		if why := outOfServiceReason(st, n); why != "" && len(cmd.Nodes) == 0 && st.Rolling == nil {
			return refusef("use --nodes to select the nodes explicitly, with or without this node",
				"node %s is %s, and the rolling run would put it back into service", n.Name, why)
		}
		if len(cmd.Nodes) == 0 || slices.Contains(cmd.Nodes, n.Name) {
			cmd.Run.Turns = append(cmd.Run.Turns, cluster.RollingTurn{Node: n.Name})
		}
	}
	for _, name := range cmd.Nodes {
		if _, err := st.FindNode(name); err != nil {
			return err
		}
	}
	reply, err := cmd.env.send(ctx, api.StartRollingRequest{Rolling: &cmd.Run})
	if err != nil {
		return err
	}
	if cmd.env.DryRun {
		return cmd.env.handleReply(ctx, reply, false, nil)
	}
	cmd.env.printWarnings(reply)
	cmd.env.progressf("%s", sanitize(reply.Message))
	return cmd.followRun(ctx)
}

// outOfServiceReason describes how an administrator has taken a node out of service, or returns "".
func outOfServiceReason(st api.Status, n api.NodeStatus) string {
	here := cluster.Scope{Node: n.Name}
	switch {
	case n.State == api.NodePaused, slices.ContainsFunc(n.Flags, api.IsDrainFlag):
		return "paused or drained"
	case slices.ContainsFunc(st.Maintenance, func(m cluster.Maintenance) bool { return m.Scope == here }):
		return "in maintenance mode"
	}
	return ""
}

// followRun polls the run and performs this process's steps until the run is over. It tolerates agent
// restarts and leader changes.
func (cmd *rollingCmd) followRun(ctx context.Context) error {
	ctx, cancel := cmd.env.withOptionalTimeout(ctx)
	defer cancel()
	cmd.progress = cmd.env.newProgress()
	cmd.progress.delay = 0 // The step says for which node the command prints its output.
	var last *api.RollingStatus
	for {
		st, err := cmd.env.fetchStatus(ctx)
		if err == nil && st.Stale {
			err = errors.New(st.Node + " cannot reach a leader")
		}
		if ctx.Err() == nil {
			cmd.trackReachability(err)
		}
		switch {
		case err != nil: // The agent may be down because it is this node's turn.
			cmd.progress.show("waiting for the cluster to respond")
		case st.Rolling == nil:
			return cmd.reportOutcome(ctx, last, st, cmd.progress.elapsed())
		case !st.Rolling.Stopped.IsZero():
			if remedy := api.HintFor(st.Rolling.Stopped); remedy != "" {
				return stoppedRunError(st, remedy, st.Rolling.Stopped)
			}
			return refusef("run `hactl rolling end`. Then repair the node, resume it with `hactl node resume`, and "+
				"start a new run for the remaining nodes with --nodes",
				"the rolling run has stopped: %s", st.Rolling.Stopped)
		case !st.Rolling.OlderFiles.IsZero() && st.Rolling.Patch == nil:
			return cmd.endBlockedRun(ctx, st.Rolling)
		default:
			last = st.Rolling
			turn := *last.Current()
			cmd.progress.show(describeRunProgress(st))
			if err := cmd.advanceTurn(ctx, st, turn); err != nil && ctx.Err() == nil {
				return err
			}
		}
		if !cmd.env.waitForNextPoll(ctx) {
			const hint = "run `hactl rolling run --continue` to continue the run, or `hactl rolling end` to abort it"
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return api.Errorf(api.CodeTimeout, hint, "timed out after %s", timefmt.Duration(cmd.progress.elapsed()))
			}
			return refusef(hint, "interrupted")
		}
	}
}

// endBlockedRun ends a run whose next node has newer files than the others, because the run would block `hactl sync`.
func (cmd *rollingCmd) endBlockedRun(ctx context.Context, r *api.RollingStatus) error {
	if _, err := cmd.env.send(ctx, api.AbortRollingRequest{}); err != nil {
		return err
	}

	var left []string
	for _, t := range r.Turns {
		if !t.IsFinished() {
			left = append(left, t.Node)
		}
	}
	return refusef(api.HintFor(r.OlderFiles)+". Then repeat this command with --nodes "+strings.Join(left, ",")+". "+
		api.DescribeOverride(r.OlderFiles)+", also add --allow-older", "the rolling run has ended early, because %s", r.OlderFiles)
}

// reportOutcome reports whether a run that is over has completed all of its nodes.
func (cmd *rollingCmd) reportOutcome(ctx context.Context, last *api.RollingStatus, st api.Status,
	elapsed time.Duration) error {
	left, failed := cmd.unfinishedNodes(last, st)
	switch {
	case len(left) > 0:
		return refusef("start a new run for the remaining nodes with --nodes "+strings.Join(left, ",")+". `hactl events` shows who aborted the run",
			"the rolling run was aborted before it completed %s", strings.Join(left, " and "))
	case len(failed) > 0: // These were tolerated by --max-failed.
		return refusef("repair each failed node and resume it with `hactl node resume`. Then run the command again with --nodes "+strings.Join(failed, ","),
			"the rolling run has finished, but failed on %s", strings.Join(failed, " and "))
	}
	return cmd.env.handleReply(ctx, api.Reply{Message: "the rolling run completed on all nodes after " + timefmt.Duration(elapsed)}, false, nil)
}

// unfinishedNodes returns the nodes that a run did not complete, and those on which it failed. last is the
// final status that was seen, and may predate what this process did afterward.
func (cmd *rollingCmd) unfinishedNodes(last *api.RollingStatus, st api.Status) (nodes, failed []string) {
	if last == nil {
		return nil, nil
	}
	for _, t := range last.Turns {
		ended := t.Node == cmd.lastSucceeded
		switch t.Step {
		case cluster.RollingDone:
			continue
		case cluster.RollingRunning: // After a reboot, the leader continues without a report.
			ended = ended || last.Reboot
		case cluster.RollingRan, cluster.RollingResuming, cluster.RollingReady:
			ended = true
		}
		n, _ := st.FindNode(t.Node) // A removed node counts as not ready.
		if t.Step == cluster.RollingFailed || t.Node == cmd.lastFailed {
			failed = append(failed, t.Node)
		} else if _, ready := standbyReadiness(st, n); !ended || !ready {
			nodes = append(nodes, t.Node)
		}
	}
	return nodes, failed
}

// describeRunProgress describes the current turn, which must exist, and its position in the run.
func describeRunProgress(st api.Status) string {
	turns := st.Rolling.Turns
	position := 1 + slices.Index(turns, *st.Rolling.Current())
	return fmt.Sprintf("node %d of %d: %s", position, len(turns), explain.CurrentOperation(st).Progress())
}

// adoptRun takes over an interrupted run. Its commands will run with this user's privileges, so the user must
// confirm them unless root started the run.
func (cmd *rollingCmd) adoptRun(ctx context.Context, r cluster.RollingRun) error {
	if node := r.PatchedNode(); node != "" {
		return refusef("run `hactl rolling status` to see the progress", "cannot continue the run: it belongs to `hactl node patch` on %s", node)
	}
	cmd.Run = r
	by := cmp.Or(r.StartedBy, "an unknown user")
	//safeguard:foreign-run
	if cmd.Yes || r.StartedByRoot {
		return nil
	}
	lines := slices.DeleteFunc([]string{r.Pre, api.QuoteCommand(r.Command), r.Post}, func(s string) bool {
		return s == ""
	})
	cmd.env.needsWholeWord = true
	return cmd.env.newPrompter().confirm(ctx, sanitize("This run was started by "+by+": "+strings.Join(lines, "; "))+
		"\nRun these commands on this machine with your privileges?", "--yes")
}

// checkSameCommands rejects a run that has replaced ours. Otherwise any operator could have commands executed
// with this user's privileges.
func (cmd *rollingCmd) checkSameCommands(r cluster.RollingRun) error {
	//safeguard:foreign-command
	if slices.Equal(r.Command, cmd.Run.Command) && r.Pre == cmd.Run.Pre && r.Post == cmd.Run.Post {
		return nil
	}
	return refusef("run `hactl events` to see who started the new run", "this rolling run was aborted, and a different run has started")
}

// printRollingRun prints the command of a rolling run and the progress of each node.
func (e *env) printRollingRun(st api.Status) {
	r := st.Rolling
	if r == nil {
		e.printf("No rolling run is in progress.\n")
		return
	}
	switch {
	case r.Deployment != nil:
		e.printItem("Task", r.Name())
	case r.Patch != nil:
		e.printItem("Task", "hactl node patch")
	default:
		e.printItem("Command", api.QuoteCommand(r.Command))
	}
	e.printItem("Started", e.formatTime(r.Since))
	if r.Current() != nil {
		e.printItem("State", describeRunProgress(st))
	} else {
		e.printItem("State", fmt.Sprintf("stopped: %s. To end the run, use `hactl rolling end`", r.Stopped))
	}
	e.printf("\n")
	t := table{head: []string{"NODE", "STEP", "ERROR"}}
	for _, turn := range r.Turns {
		step := string(turn.Step)
		if turn.Step == cluster.RollingWaiting {
			step = "waiting"
		}
		t.add(turn.Node, step, turn.Why)
	}
	e.printTable(t)
}
