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

	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
)

// advanceTurn does this process's part of the current step, if it has one.
func (cmd *rollingCmd) advanceTurn(ctx context.Context, st api.Status, turn cluster.RollingTurn) error {
	r := st.Rolling.RollingRun
	if err := cmd.checkSameCommands(r); err != nil {
		return err
	}
	switch turn.Step {
	case cluster.RollingFree:
		return cmd.runTurn(ctx, st, turn)
	case cluster.RollingRunning:
		return cmd.recoverTurn(ctx, st, turn)
	case cluster.RollingRan:
		if r.Reboot {
			return cmd.checkReadyTimeout(ctx, turn, st.Rolling.WaitingFor)
		}
	case cluster.RollingResuming:
		return cmd.checkReadyTimeout(ctx, turn, st.Rolling.WaitingFor)
	case cluster.RollingReady:
		postErr := cmd.runShell(ctx, st, turn.Node, r.Post)
		return cmd.reportResult(ctx, turn, cluster.RollingDone, postErr)
	}
	return nil
}

// recoverTurn repeats a command that another process started and never finished, unless the node is rebooting.
func (cmd *rollingCmd) recoverTurn(ctx context.Context, st api.Status, turn cluster.RollingTurn) error {
	if cmd.lastStarted == turn.Node {
		return nil // This process started the command, so there is nothing to recover.
	}
	if st.Rolling.Reboot {
		if rebooting := cmd.waitForPendingReboot(ctx, turn.Node); rebooting {
			return nil
		}
	}
	if err := cmd.confirmRerun(ctx, turn.Node); err != nil {
		return err
	}
	return cmd.runTurn(ctx, st, turn)
}

// runTurn runs the command for a node, provided that the cluster confirms that it is still the node's turn.
func (cmd *rollingCmd) runTurn(ctx context.Context, st api.Status, turn cluster.RollingTurn) error {
	r := st.Rolling.RollingRun
	turn.Step = cluster.RollingRunning
	//safeguard:command-out-of-turn
	if accepted, err := cmd.reportStep(ctx, turn); !accepted {
		return err
	}
	cmd.lastStarted = turn.Node
	cmd.env.warnAccessAfterDrain(st, turn.Node)
	err := cmd.runShell(ctx, st, turn.Node, r.Pre)
	if err == nil {
		err = cmd.runCommand(ctx, st, turn.Node, r.Command)
		if err != nil && r.Reboot {
			if !isDisconnect(err) && cmd.hasRebooted(ctx, turn.Node) {
				return refusef("check the node, because the cluster has already put it back into service. To abort the "+
					"run, use `hactl rolling end`, then resume any node that is still drained", "the command failed after %s had rebooted: %v", turn.Node, err)
			}
			if wentDown := cmd.waitForShutdown(ctx, turn.Node); wentDown {
				err = nil // The reboot broke the command's connection.
			}
		}
	}
	if ctx.Err() != nil { // The command may have been interrupted.
		return nil
	}
	if err == nil {
		cmd.lastSucceeded = turn.Node
	}
	return cmd.reportResult(ctx, turn, cluster.RollingRan, err)
}

// confirmRerun decides whether to repeat a command whose result was never reported. Another hactl may still
// be running it, for example after a lost SSH connection. The command would then run twice, and the next node
// could be drained before both have finished.
func (cmd *rollingCmd) confirmRerun(ctx context.Context, node string) error {
	//safeguard:command-runs-twice
	if !cmd.Continue || cmd.lastStarted != "" {
		return refusef("run `hactl rolling status` to see the progress", "another hactl process has taken over this rolling run")
	}
	if !cmd.Yes {
		cmd.env.needsWholeWord = true
		if err := cmd.env.newPrompter().confirm(ctx, "The command for "+node+
			" was started, but its result is unknown. Check that it is not still running on the machine where the run was "+
			"started.\nRun the command again?",
			"--yes"); err != nil {
			return err
		}
	}
	cmd.env.progressf("the command for %s was interrupted. Running it again", node)
	return nil
}

// slowNodeWarningDelay is how long to wait for a node before advising the user how to stop the run.
const slowNodeWarningDelay = time.Minute

// checkReadyTimeout fails the turn of a node that does not become ready in time. The command may have broken
// the node, and must not be run for the others.
func (cmd *rollingCmd) checkReadyTimeout(ctx context.Context, turn cluster.RollingTurn, waits string) error {
	if cmd.awaitedNode != turn.Node {
		cmd.awaitedNode = turn.Node
		cmd.awaitedSince = time.Now()
		cmd.warnedSlowNode = false
	}
	took := time.Since(cmd.awaitedSince)
	if turn.Step == cluster.RollingRan { // The cluster resumes the node by itself after the reboot.
		if took < cmd.ReadyTimeout {
			return nil
		}
		return refusef("check that machine. Then run `hactl rolling run --continue` to continue the run, or `hactl "+
			"rolling end` to abort it",
			"%s has not rebooted within %s after the command", turn.Node, timefmt.Duration(took))
	}
	if took >= cmd.ReadyTimeout {
		return cmd.reportResult(ctx, turn, cluster.RollingFailed,
			fmt.Errorf("the node did not become ready within %s after the command: %s", timefmt.Duration(took), waits))
	}
	if took >= slowNodeWarningDelay && !cmd.warnedSlowNode {
		cmd.warnedSlowNode = true
		cmd.env.progressf("  what to do: if the command broke %s, press Ctrl-C and run `hactl rolling end` before you "+
			"repair the node. Otherwise, the run continues with the next node as soon as this node is ready", turn.Node)
	}
	return nil
}

const (
	shutdownTimeout      = time.Minute      // How long a node may take to go down after a reboot command.
	pendingRebootTimeout = 30 * time.Second // How long to wait for the reboot of an interrupted command.
)

// waitForShutdown reports whether the node goes down, or its turn advances, within shutdownTimeout.
func (cmd *rollingCmd) waitForShutdown(ctx context.Context, node string) bool {
	return cmd.waitForStatus(ctx, shutdownTimeout, func(st api.Status) bool {
		n, err := st.FindNode(node)
		if err == nil && (n.State == api.NodeDown || slices.Contains(n.Flags, api.FlagLeaving)) {
			return true
		}
		turn := st.Rolling.Current()
		return turn == nil || turn.Step != cluster.RollingRunning
	})
}

// isDisconnect reports whether a command was killed by a signal or exited with 255, as ssh does when its
// connection breaks.
func isDisconnect(err error) bool {
	exit, ok := errors.AsType[*exec.ExitError](err)
	return ok && (exit.ExitCode() == 255 || exit.ExitCode() == -1)
}

// hasRebooted reports whether the cluster has already seen the node reboot, and has therefore advanced its turn.
func (cmd *rollingCmd) hasRebooted(ctx context.Context, node string) bool {
	stillRunning := false
	gotStatus := cmd.waitForStatus(ctx, shutdownTimeout, func(st api.Status) bool {
		stillRunning = isCommandRunning(st.Rolling, node)
		return true
	})
	return gotStatus && !stillRunning
}

// waitForPendingReboot reports whether the node goes down, or its turn advances, within pendingRebootTimeout.
func (cmd *rollingCmd) waitForPendingReboot(ctx context.Context, node string) bool {
	return cmd.waitForStatus(ctx, pendingRebootTimeout, func(st api.Status) bool {
		n, err := st.FindNode(node)
		return err != nil || n.State == api.NodeDown || !isCommandRunning(st.Rolling, node)
	})
}

func isCommandRunning(run *api.RollingStatus, node string) bool {
	turn := run.Current()
	return turn != nil && turn.Node == node && turn.Step == cluster.RollingRunning
}

// waitForStatus polls until ok returns true or the run is over. It returns false after limit.
func (cmd *rollingCmd) waitForStatus(ctx context.Context, limit time.Duration, ok func(api.Status) bool) bool {
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	for ctx.Err() == nil {
		st, err := cmd.env.fetchStatus(ctx)
		isCurrent := err == nil && !st.Stale
		if isCurrent && (st.Rolling == nil || ok(st)) {
			return true
		}
		cmd.progress.show("waiting for the node to reboot")
		cmd.env.waitForNextPoll(ctx)
	}
	return false
}

// reportResult advances the turn to step, or marks it as failed if failed is not nil.
func (cmd *rollingCmd) reportResult(ctx context.Context, turn cluster.RollingTurn, step cluster.RollingStep,
	failed error) error {
	turn.Step = step
	if failed != nil {
		turn.Step, turn.Why = cluster.RollingFailed, failed.Error()
		cmd.lastFailed = turn.Node
	}
	_, err := cmd.reportStep(ctx, turn)
	return err
}

// reportStep asks the cluster to advance a node to turn.Step, and retries after temporary errors. It returns false
// and no error if the run has already moved beyond that step.
func (cmd *rollingCmd) reportStep(ctx context.Context, turn cluster.RollingTurn) (accepted bool, err error) {
	req := api.RollingTurnRequest{Rolling: &cluster.RollingRun{Turns: []cluster.RollingTurn{turn}}}
	for {
		_, err := cmd.env.send(ctx, req)
		if err == nil {
			return true, nil
		}
		if apiErr, ok := errors.AsType[*api.Error](err); ok {
			switch apiErr.Code {
			case api.CodeNotReady: // The node cannot be taken out of service yet, so wait and retry.
				if !cmd.env.waitForNextPoll(ctx) {
					return false, err
				}
				cmd.progress.show(apiErr.Message)
				continue
			case api.CodeRefused:
				if cmd.isPastCommand(ctx, turn) {
					return false, nil
				}
				return false, err
			case api.CodeNoQuorum, api.CodeUnreachable, api.CodeTimeout:
			// Retry below.
			default:
				return false, err
			}
		}
		if ctx.Err() != nil {
			return false, err
		}
		cmd.trackReachability(err)
		cmd.env.waitForNextPoll(ctx)
	}
}

// isPastCommand reports whether the run has already moved beyond the command of this turn, because an earlier
// report arrived or the node has rebooted.
func (cmd *rollingCmd) isPastCommand(ctx context.Context, reported cluster.RollingTurn) bool {
	st, err := cmd.env.fetchStatus(ctx)
	if err != nil || st.Rolling == nil {
		return err == nil
	}
	turn := st.Rolling.Current()
	if turn == nil || turn.Node != reported.Node {
		return true
	}
	return turn.Step != cluster.RollingFree && turn.Step != cluster.RollingRunning
}

func (cmd *rollingCmd) runShell(ctx context.Context, st api.Status, node, command string) error {
	if command == "" {
		return nil
	}
	return cmd.runCommand(ctx, st, node, append(slices.Clone(shellPrefix), command))
}

// runCommand runs a program on this machine with the node's name and address substituted.
func (cmd *rollingCmd) runCommand(ctx context.Context, st api.Status, node string, argv []string) error {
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
	child := exec.CommandContext(ctx, args[0], args[1:]...)
	child.Env = append(os.Environ(), "HAD_NODE="+node, "HAD_ADDRESS="+address)
	cmd.env.endLiveLine()
	child.Stdout, child.Stderr = cmd.env.Err, cmd.env.Err
	if err := runProcessTree(child); err != nil {
		return fmt.Errorf("%s: %w", api.QuoteCommand(args), err)
	}
	return nil
}
