package main

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"slices"
	"strings"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/timefmt"
)

// act runs a command where it is this process's turn.
func (v *rollingRun) act(ctx context.Context, st api.Status, now cluster.RollingTurn) error {
	r := st.Rolling.RollingRun
	if err := v.ours(r); err != nil {
		return err
	}
	if now.Step == cluster.RollingResuming || now.Step == cluster.RollingRan && r.Reboot {
		return v.returns(ctx, now, st.Rolling.Waits)
	}
	switch now.Step {
	case cluster.RollingFree:
	case cluster.RollingReady:
		return v.tell(ctx, now, cluster.RollingDone, v.shell(ctx, st, now.Node, r.Post))
	case cluster.RollingRunning:
		if v.mine == now.Node || r.Reboot && !v.sameBoot(ctx, now) {
			return nil
		}
		if err := v.again(ctx, now.Node); err != nil {
			return err
		}
	default:
		return nil
	}
	return v.work(ctx, st, now)
}

// work runs the command for a node, if the cluster agrees that it is still its turn.
func (v *rollingRun) work(ctx context.Context, st api.Status, now cluster.RollingTurn) error {
	r := st.Rolling.RollingRun
	now.Step = cluster.RollingRunning
	//safeguard:command-out-of-turn
	if taken, err := v.report(ctx, now); !taken {
		return err
	}
	v.mine = now.Node
	err := v.shell(ctx, st, now.Node, r.Pre)
	if err == nil {
		err = v.command(ctx, st, now.Node, r.Command)
		switch {
		case err == nil || !r.Reboot:
		case !disconnected(err) && v.booted(ctx, now.Node):
			return refusef("the cluster has taken it back: look at it. `hactl rolling end` ends the run; then resume the node "+
				"that is drained", "the command has failed after the boot of %s: %v", now.Node, err)
		case v.leaves(ctx, now.Node):
			err = nil // the connection over which it was ordered ended first
		}
	}
	if ctx.Err() != nil { // the command may have been interrupted
		return nil
	}
	if err == nil {
		v.ran = now.Node
	}
	return v.tell(ctx, now, cluster.RollingRan, err)
}

// again agrees to run a command that has begun elsewhere, and of whose end nobody has told. A hactl may still be at it,
// as after a lost connection: then the command would run twice, and the next node be taken out before both have ended.
func (v *rollingRun) again(ctx context.Context, node string) error {
	//safeguard:command-runs-twice
	if !v.Continue || v.mine != "" {
		return refusef("`hactl status` shows how far that one is", "another hactl has taken this run over")
	}
	if !v.Yes {
		if err := v.asker().yes(ctx, "the command for "+node+" has begun, and nobody has said how it ended. Look first "+
			"whether a hactl still runs it, where the run was begun.\nWas it interrupted, and is it to run again?",
			"--yes"); err != nil {
			return err
		}
	}
	v.progress("the command was interrupted on %s: it is run again", node)
	return nil
}

// warnAfter is how long a node may take until the user is told that the others wait for it.
const warnAfter = time.Minute

// returns ends the turn of a node that does not get ready. What was done to it may be wrong, and must not be done to
// the others.
func (v *rollingRun) returns(ctx context.Context, now cluster.RollingTurn, waits string) error {
	if v.back != now.Node {
		v.back, v.since, v.warned = now.Node, time.Now(), false
	}
	took := time.Since(v.since)
	if now.Step == cluster.RollingRan { // the cluster itself takes it back when it has booted
		if took < v.Within {
			return nil
		}
		return refusef("look at that machine; then `hactl rolling run --continue` goes on, `hactl rolling end` ends the run",
			"%s has not booted %s after the command", now.Node, timefmt.Duration(took))
	}
	if took >= v.Within {
		return v.tell(ctx, now, cluster.RollingFailed, fmt.Errorf("not ready %s after the command: %s", timefmt.Duration(took), waits))
	}
	if took >= warnAfter && !v.warned {
		v.warned = true
		v.progress("  what to do: if the command has broken it, press Ctrl-C and run `hactl rolling end` before you "+
			"repair it: as soon as %s is ready the next node has its turn", now.Node)
	}
	return nil
}

// Times for a machine that restarts.
const (
	leavesWithin = time.Minute // after the order
	staysFor     = 30 * time.Second
)

// leaves reports whether the node goes down, as after an order to restart.
func (v *rollingRun) leaves(ctx context.Context, node string) bool {
	return v.sees(ctx, leavesWithin, func(st api.Status) bool {
		n, err := st.FindNode(node)
		return err == nil && (n.State == api.NodeDown || slices.Contains(n.Flags, api.FlagLeaving)) ||
			st.Rolling.Current() == nil || st.Rolling.Current().Step != cluster.RollingRunning
	})
}

// disconnected reports that a command has ended as ssh does when its connection breaks, or by a signal.
func disconnected(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && (exit.ExitCode() == 255 || exit.ExitCode() == -1)
}

// booted reports that the cluster has seen the node after its restart already.
func (v *rollingRun) booted(ctx context.Context, node string) bool {
	runs := false
	return v.sees(ctx, leavesWithin, func(st api.Status) bool {
		now := st.Rolling.Current()
		runs = now != nil && now.Node == node && now.Step == cluster.RollingRunning
		return true
	}) && !runs
}

// sameBoot reports whether a node that was to restart is up and does not.
func (v *rollingRun) sameBoot(ctx context.Context, now cluster.RollingTurn) bool {
	return !v.sees(ctx, staysFor, func(st api.Status) bool {
		n, err := st.FindNode(now.Node)
		t := st.Rolling.Current()
		return err != nil || n.State == api.NodeDown || t == nil || t.Node != now.Node || t.Step != cluster.RollingRunning
	})
}

// sees reports whether a status is as asked within a time.
func (v *rollingRun) sees(ctx context.Context, limit time.Duration, ok func(api.Status) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ctx.Err() == nil {
		if st, err := v.status(ctx); err == nil && !st.Stale && (st.Rolling == nil || ok(st)) {
			return true
		}
		v.pause(ctx)
	}
	return false
}

// tell passes on what came of a command.
func (v *rollingRun) tell(ctx context.Context, now cluster.RollingTurn, step cluster.RollingStep, failed error) error {
	now.Step = step
	if failed != nil {
		now.Step, now.Why = cluster.RollingFailed, failed.Error()
		v.bad = now.Node
	}
	_, err := v.report(ctx, now)
	return err
}

// report brings a node to a step. False without an error: the run is beyond it. The cluster may be without a leader for
// a moment.
func (v *rollingRun) report(ctx context.Context, now cluster.RollingTurn) (taken bool, err error) {
	w := api.RollingTurnRequest{Rolling: &cluster.RollingRun{Turns: []cluster.RollingTurn{now}}}
	for shown := ""; ; {
		_, err := v.write(ctx, w)
		var refusal *api.Error
		if errors.As(err, &refusal) && refusal.Code == api.CodeNotReady && v.pause(ctx) { // the node is needed again
			if refusal.Message != shown {
				shown = refusal.Message
				v.progress("%s", clean(shown))
			}
			continue
		}
		if err == nil || errors.As(err, &refusal) && refusal.Code == api.CodeRefused && v.past(ctx, now) {
			return err == nil, nil
		}
		if ctx.Err() != nil || errors.As(err, &refusal) && refusal.Code != api.CodeNoQuorum &&
			refusal.Code != api.CodeUnreachable && refusal.Code != api.CodeTimeout {
			return false, err
		}
		v.hear(err)
		v.pause(ctx)
	}
}

// past reports whether the run has gone beyond a step already: an earlier try has arrived, or the node has booted.
func (v *rollingRun) past(ctx context.Context, told cluster.RollingTurn) bool {
	st, err := v.status(ctx)
	if err != nil || st.Rolling == nil {
		return err == nil
	}
	now := st.Rolling.Current()
	return now == nil || now.Node != told.Node || now.Step != cluster.RollingFree && now.Step != cluster.RollingRunning
}

func (v *rollingRun) shell(ctx context.Context, st api.Status, node, command string) error {
	if command == "" {
		return nil
	}
	return v.command(ctx, st, node, append(slices.Clone(shell), command))
}

// command runs a program here for a node.
func (v *rollingRun) command(ctx context.Context, st api.Status, node string, argv []string) error {
	n, err := st.FindNode(node)
	if err != nil {
		return err
	}
	address := ""
	if len(n.Addresses) > 0 {
		if address, _, err = net.SplitHostPort(n.Addresses[0]); err != nil {
			return err
		}
	}
	fill := strings.NewReplacer("{node}", node, "{address}", address)
	args := make([]string, len(argv))
	for i, a := range argv {
		args[i] = fill.Replace(a)
	}
	cmd := exec.CommandContext(ctx, args[0], args[1:]...)
	cmd.Env = append(os.Environ(), "HAD_NODE="+node, "HAD_ADDRESS="+address)
	cmd.Stdout, cmd.Stderr = v.Err, v.Err
	if err := runWhole(cmd); err != nil {
		return fmt.Errorf("%s: %w", api.QuoteCommand(args), err)
	}
	return nil
}
