package main

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/timefmt"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/text"
)

func rollingCommand(e *env) *cli.Command {
	return &cli.Command{Name: "rolling", Usage: "run a command for one node after the other, without an outage",
		Subcommands: []*cli.Command{
			{Name: "run", Usage: "drain each node, run COMMAND here, and take the node back when it is ready",
				ArgsUsage: "-- COMMAND",
				Flags: []cli.Flag{
					&cli.StringFlag{Name: "nodes", Usage: "`NODES` separated by commas (default: all; witnesses first, owners last)"},
					&cli.BoolFlag{Name: "reboot", Usage: "COMMAND restarts the machine: wait until it is back"},
					&cli.StringFlag{Name: "pre", Usage: "shell `COMMAND` to run here before each COMMAND"},
					&cli.StringFlag{Name: "post", Usage: "shell `COMMAND` to run here when each node is ready again"},
					&cli.DurationFlag{Name: "ready-within", Value: 10 * time.Minute,
						Usage: "a node has failed that is not ready so long after COMMAND"},
					&cli.IntFlag{Name: "max-failed", Usage: "go on until more than `N` nodes have failed"},
					&cli.BoolFlag{Name: "continue", Usage: "go on with a run that was interrupted, from any member"},
					&cli.BoolFlag{Name: "yes", Aliases: []string{"y"},
						Usage: "run commands of somebody else, and interrupted ones, without a question"},
					drainFlag, e.dryRun()},
				Action: func(c *cli.Context) error {
					v := &rollingRun{env: e, Continue: c.Bool("continue"), Yes: c.Bool("yes"), Within: c.Duration("ready-within"),
						Nodes: names(c.String("nodes"))}
					if c.IsSet("nodes") && len(v.Nodes) == 0 { // an empty variable of a script must not restart all of them
						return usagef("name them, or leave out --nodes for all", "--nodes names no node")
					}
					v.Run = cluster.RollingRun{Command: c.Args().Slice(), Pre: c.String("pre"), Post: c.String("post"),
						Reboot: c.Bool("reboot"), MaxFailed: c.Int("max-failed"), DrainTimeout: c.Duration("drain-timeout")}
					return v.run(c.Context)
				}},
			{Name: "end", Usage: "end a run before its time; the node that is worked on stays drained",
				Flags: []cli.Flag{e.dryRun()},
				Action: withoutArgs(func(c *cli.Context) error {
					return e.order(c.Context, api.AbortRollingRequest{}, false, nil)
				})},
		}}
}

// rollingRun is `hactl rolling run`. The cluster decides when a node is free; this process only runs the command.
type rollingRun struct {
	*env
	Run      cluster.RollingRun
	Nodes    []string // empty: all
	Continue bool
	Yes      bool
	Within   time.Duration // from the end of the command until the node is ready

	mine string // the node for which this process runs the command, or has
	ran  string // the newest on which it has succeeded
	bad  string // the newest on which it has failed

	back   string    // the node that is on its way back
	since  time.Time // it is
	warned bool      // the user knows how to keep the others from it

	lost  time.Time // when the agent first did not answer; zero: it answers
	alone bool      // the user knows that it does not
}

// hear tells a user who waits that the agent has not answered for longer than an election takes, and that it does so
// again.
func (v *rollingRun) hear(err error) {
	switch {
	case err == nil:
		if v.alone {
			v.progress("the agent answers again")
		}
		v.lost, v.alone = time.Time{}, false
	case v.lost.IsZero():
		v.lost = time.Now()
	case !v.alone && time.Since(v.lost) >= v.Elects:
		v.alone = true
		v.progress("no answer for %s: %s", timefmt.Duration(time.Since(v.lost)), clean(err.Error()))
		v.progress("  what to do: if this agent stays away, press Ctrl-C here, and run `hactl rolling run --continue` on " +
			"another node")
	}
}

func (v *rollingRun) run(ctx context.Context) error {
	switch {
	case v.Continue && (len(v.Run.Command) > 0 || len(v.Nodes) > 0):
		return usagef("say only `hactl rolling run --continue`", "the interrupted run has its command and nodes")
	case v.Continue && v.DryRun:
		return usagef("`hactl status` shows how far the run is", "--continue runs the command, and has no dry run")
	case !v.Continue && len(v.Run.Command) == 0:
		return usagef("for example: `hactl rolling run -- ansible-playbook patch.yml --limit {node}`",
			"name the command, after --")
	}
	st, err := v.status(ctx)
	if err != nil {
		return err
	}
	if v.Continue {
		if st.Rolling == nil {
			return refusef("`hactl events` shows how it ended", "no rolling run is in progress")
		}
		if err := v.adopt(ctx, st.Rolling.RollingRun); err != nil {
			return err
		}
		return v.steer(ctx)
	}
	for _, n := range st.Nodes {
		if why := setAside(st, n); why != "" && len(v.Nodes) == 0 && st.Rolling == nil {
			return refusef("name the nodes with --nodes, with or without this one",
				"%s is %s, and the run would put it back into service", n.Name, why)
		}
		if len(v.Nodes) == 0 || slices.Contains(v.Nodes, n.Name) {
			v.Run.Turns = append(v.Run.Turns, cluster.RollingTurn{Node: n.Name})
		}
	}
	for _, name := range v.Nodes {
		if _, err := st.FindNode(name); err != nil {
			return err
		}
	}
	reply, err := v.write(ctx, api.StartRollingRequest{Rolling: &v.Run})
	if err != nil {
		return err
	}
	if v.DryRun {
		return v.accepted(ctx, reply, false, nil)
	}
	v.progress("%s", clean(reply.Message))
	return v.steer(ctx)
}

// setAside says how an administrator has taken a node out of service; empty: nobody has.
func setAside(st api.Status, n api.NodeStatus) string {
	here := cluster.Scope{Node: n.Name}
	switch {
	case n.State == api.NodePaused, slices.ContainsFunc(n.Flags, api.IsDrainFlag):
		return "paused or drained"
	case slices.ContainsFunc(st.Maintenance, func(m cluster.Maintenance) bool { return m.Scope == here }):
		return "in maintenance"
	}
	return ""
}

// steer follows the run to its end. An agent that restarts, or a leader that changes, only takes time.
func (v *rollingRun) steer(ctx context.Context) error {
	ctx, cancel := v.endless(ctx)
	defer cancel()
	begun, said := time.Now(), ""
	var last *api.RollingStatus
	for {
		st, err := v.status(ctx)
		if err == nil && st.Stale {
			err = errors.New(st.Node + " knows no leader")
		}
		if ctx.Err() == nil {
			v.hear(err)
		}
		switch {
		case err != nil: // it may be this node's turn
		case st.Rolling == nil:
			left, failed := v.undone(last, st)
			switch {
			case len(left) > 0:
				return refusef("run the rest with --nodes "+strings.Join(left, ",")+"; `hactl events` says who ended it",
					"the run was ended before its time: %s not done", strings.Join(left, " and "))
			case len(failed) > 0: // no more than --max-failed
				return refusef("repair it and `hactl node resume` it; then run the command with --nodes "+strings.Join(failed, ","),
					"the run has ended, and it has failed on %s", strings.Join(failed, " and "))
			}
			return v.accepted(ctx, api.Reply{Message: "every node is done after " + timefmt.Duration(time.Since(begun))}, false, nil)
		case st.Rolling.Stopped != "":
			return refusef("`hactl rolling end`; then repair it, `hactl node resume` it, and run the rest with --nodes",
				"the run has stopped: %s", st.Rolling.Stopped)
		default:
			last = st.Rolling
			now := *last.Current()
			if text := turnText(st.Rolling, now) + stuck(st, now); plot(text) != said {
				v.progress("%6s  %s", timefmt.Duration(time.Since(begun)), clean(text))
				said = plot(text)
			}
			if err := v.act(ctx, st, now); err != nil && ctx.Err() == nil {
				return err
			}
		}
		if !v.pause(ctx) {
			const hint = "`hactl rolling run --continue` goes on, `hactl rolling end` ends it"
			if errors.Is(ctx.Err(), context.DeadlineExceeded) {
				return api.Errorf(api.CodeTimeout, hint, "not done after %s", timefmt.Duration(time.Since(begun)))
			}
			return refusef(hint, "interrupted")
		}
	}
}

// undone are the nodes on which the command has not ended, and those that are not ready after it; failed are those on
// which it has failed. The last word of the run is older than what this process has done since.
func (v *rollingRun) undone(last *api.RollingStatus, st api.Status) (nodes, failed []string) {
	if last == nil {
		return nil, nil
	}
	for _, t := range last.Turns {
		ended := t.Node == v.ran
		switch t.Step {
		case cluster.RollingDone:
			continue
		case cluster.RollingRunning: // after a reboot the leader alone goes on
			ended = ended || last.Reboot
		case cluster.RollingRan, cluster.RollingResuming, cluster.RollingReady:
			ended = true
		}
		n, _ := st.FindNode(t.Node) // one that was removed is not up
		if t.Step == cluster.RollingFailed || t.Node == v.bad {
			failed = append(failed, t.Node)
		} else if _, ready := standsBy(st, n); !ended || !ready {
			nodes = append(nodes, t.Node)
		}
	}
	return nodes, failed
}

// turnText describes how far a run is.
func turnText(r *api.RollingStatus, now cluster.RollingTurn) string {
	done := 0
	for _, t := range r.Turns {
		if t.IsFinished() {
			done++
		}
	}
	text := fmt.Sprintf("%s (%d of %d done)", api.DescribeTurn(now), done, len(r.Turns))
	if r.Waits != "" {
		text += "; " + r.Waits
	}
	return text
}

// stuck says why a group has not left the node that is drained; empty: the leader names no reason.
func stuck(st api.Status, now cluster.RollingTurn) string {
	for _, g := range st.Groups {
		if now.Step == cluster.RollingDraining && g.Owner == now.Node && len(g.Notes) > 0 {
			return "; group " + g.Name + ": " + g.Notes[0]
		}
	}
	return ""
}

// adopt makes the run of somebody else one of this process, which then runs its commands with the rights of this user.
// Only root may do everything anyway.
func (v *rollingRun) adopt(ctx context.Context, r cluster.RollingRun) error {
	v.Run = r
	history, err := v.history(ctx, 0)
	if err != nil {
		return err
	}
	by := "somebody"
	for _, e := range history {
		if e.Kind != string(cluster.CmdRolling) {
			continue
		}
		by = "somebody"
		for _, line := range e.Reason.Evidence {
			if who, ok := strings.CutPrefix(line, "ordered by "); ok {
				by = who
			}
		}
	}
	//safeguard:foreign-run
	if v.Yes || strings.HasPrefix(by, text.AdminAccount+" on ") {
		return nil
	}
	lines := slices.DeleteFunc([]string{r.Pre, api.QuoteCommand(r.Command), r.Post}, func(s string) bool { return s == "" })
	return v.asker().yes(ctx, clean("this run was begun by "+by+": "+strings.Join(lines, "; "))+
		"\nRun that here, with your rights?", "--yes")
}

// ours refuses the commands of a run that has taken the place of this one: whoever may begin one would otherwise have
// them run with the rights of this user.
func (v *rollingRun) ours(r cluster.RollingRun) error {
	//safeguard:foreign-command
	if slices.Equal(r.Command, v.Run.Command) && r.Pre == v.Run.Pre && r.Post == v.Run.Post {
		return nil
	}
	return refusef("`hactl events` says who did that", "this run was ended, and another run has begun")
}
