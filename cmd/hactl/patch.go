package main

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/cluster"
	"hacluster/internal/core/incident"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/explain"
)

var patchExample = "hactl node patch --reboot -- " + text.Local.Choose("./install-updates", "msiexec /i update.msi /qn /norestart")

func patchCommand(e *env) *cli.Command {
	return &cli.Command{Name: "patch", Usage: "Wait for this node's turn, drain it, run a command, and resume it",
		ArgsUsage: "-- COMMAND...",
		Description: "Run this command on the node that you want to patch. Only one member has the turn, and the " +
			"owner goes last. No member gets a turn while a node or the witness store is down. An owner whose files are " +
			"newer than those of the standby waits until you run `hactl sync`.\n\n" +
			"COMMAND runs without a shell, cannot prompt for input, and must not reboot the node. Without --reboot, the " +
			"services of a hot standby are restarted afterwards. After a failure, the cluster sends an alert, and no node " +
			"gets a turn until you run `hactl rolling end`.\n\n" +
			"A witness takes no turn. It runs COMMAND and reboots only while all nodes are up and no member is being patched.",
		UsageText: patchExample,
		Flags: []cli.Flag{
			&cli.BoolFlag{Name: "reboot", Usage: "Reboot the node after the command has succeeded"},
			&cli.DurationFlag{Name: "owner-delay", Value: 30 * time.Second,
				Usage: "Time that an owner waits for a standby to request its turn first"},
			&cli.DurationFlag{Name: "start-within", Value: 2 * time.Hour, Usage: "Maximum time to wait for the start of the command"},
			&cli.DurationFlag{Name: "ready-within", Value: 15 * time.Minute,
				Usage: "Maximum time for the node to reboot, and again to become ready"},
			drainFlag, allowOlderFlag()},
		Action: func(c *cli.Context) error {
			cmd := &patchCmd{env: e, Command: c.Args().Slice(), OwnerDelay: c.Duration("owner-delay"),
				StartTimeout: c.Duration("start-within"), progress: e.newProgress()}
			cmd.progress.delay = 0
			cmd.request = cluster.PatchReport{Patch: cluster.Patch{ID: rand.Text(), ReadyTimeout: c.Duration("ready-within")},
				Reboot: c.Bool("reboot"), DrainTimeout: c.Duration("drain-timeout"), Defers: cmd.OwnerDelay > 0,
				AllowOlder: c.Bool("allow-older")}
			return cmd.run(c.Context)
		}}
}

// patchCmd implements `hactl node patch`. It requests each step from the local agent, and acts when the status shows that
// the leader has taken that step. What it executes comes only from its own command line.
type patchCmd struct {
	env                      *env
	Command                  []string
	OwnerDelay, StartTimeout time.Duration

	node     string
	progress *progressPrinter

	mu      sync.Mutex // guards changes of request, and keeps the requests in order
	request cluster.PatchReport
}

func (cmd *patchCmd) run(ctx context.Context) error {
	switch {
	case len(cmd.Command) == 0:
		return usagef("for example: `"+patchExample+"`", "\"node patch\" needs a command after --")
	case cmd.env.Remote != "":
		return usagef("log in to the node, and run the command there", "\"node patch\" cannot be combined with --server")
	case cmd.env.Timeout > 0:
		return usagef("use --start-within and --ready-within", "\"node patch\" cannot be combined with --timeout")
	}
	if _, err := exec.LookPath(cmd.Command[0]); err != nil {
		return refusef("name a program after --, and no node. The command always patches this node", "cannot run the command: %v", err)
	}
	st, err := cmd.env.fetchStatus(ctx)
	if err != nil {
		return err
	}
	self, err := st.FindNode(st.Node)
	if err != nil {
		return err
	}
	cmd.node = self.Name

	for _, in := range st.Incidents {
		g, _ := st.FindGroup(in.Subject.Group)
		if in.Code == catalog.DataUndeclared && in.Subject.Node == cmd.node && g.Owner == cmd.node {
			cmd.env.printWarnings(api.Reply{Warnings: []string{catalog.NewDataWarning(g.Name, g.Owner, in.Args).Explain(nil)}})
		}
	}

	patch := cmd.patchMember
	if self.Role == cluster.RoleWitness {
		patch = cmd.patchWitness
	}
	if err := patch(ctx); err != nil {
		return err
	}
	result := cmd.node + " is patched and ready after " + timefmt.Duration(cmd.progress.elapsed())
	if cmd.request.Reboot {
		result = cmd.node + " is patched and reboots now. It returns to service automatically"
	}
	return cmd.env.handleReply(ctx, api.Reply{Message: result}, false, nil)
}

func (cmd *patchCmd) patchMember(ctx context.Context) error {
	if err := cmd.sendRequest(ctx); err != nil {
		return err
	}
	defer cmd.keepRequestAlive(ctx)()

	if err := cmd.await(ctx, cmd.StartTimeout, "the command was not started", cmd.checkTurn); err != nil {
		return err
	}
	if err := cmd.runCommand(ctx); err != nil {
		return cmd.reportFailure(ctx, err)
	}

	// The leader limits each of the three remaining steps. This limit matters only if no leader can be reached.
	cmd.requestStep(cluster.RollingRan, "")
	err := cmd.await(ctx, 3*cmd.request.ReadyTimeout+time.Minute, "the command has succeeded", cmd.checkCompletion)
	if err != nil || !cmd.request.Reboot {
		return err
	}
	if err := rebootMachine(); err != nil {
		return cmd.reportFailure(ctx, err)
	}
	return nil
}

// checkTurn returns what the start of the command waits for, or "".
func (cmd *patchCmd) checkTurn(st api.Status) (waitsFor string, err error) {
	// A process that kept waiting would start in the middle of the day, when an administrator has finished the repair.
	if err := checkRunNotStopped(st); err != nil {
		return "", err
	}
	self, _ := st.FindNode(cmd.node)
	if why := outOfServiceReason(st, self); why != "" && st.Rolling == nil {
		return "", refusef("run `hactl status`, return the node to service, and repeat the command",
			"cannot patch node %s: it is %s", cmd.node, why)
	}

	if cmd.progress.elapsed() >= cmd.OwnerDelay || st.Rolling != nil && st.Rolling.Patch != nil {
		cmd.mu.Lock()
		cmd.request.Defers = false
		cmd.mu.Unlock()
	}

	turn := cmd.ownTurn(st)
	switch {
	case turn == nil:
		cmd.requestStep(cluster.RollingWaiting, "") // The leader may have canceled the turn.
		return joinProgress("waiting for the turn of "+cmd.node, self.PatchWaitsFor), nil
	case turn.Step == cluster.RollingRunning:
		cmd.env.warnAccessAfterDrain(st, cmd.node)
		return "", nil
	case turn.Step == cluster.RollingFree:
		cmd.requestStep(cluster.RollingRunning, "")
	}
	if op := explain.CurrentOperation(st); op != nil {
		return op.Progress(), nil
	}
	return api.DescribeTurn(*turn), nil
}

// checkCompletion returns "" when the node may reboot or, without --reboot, is ready again.
func (cmd *patchCmd) checkCompletion(st api.Status) (waitsFor string, err error) {
	if turn := cmd.ownTurn(st); turn != nil {
		if cmd.request.Reboot && turn.Step == cluster.RollingRan {
			return "", nil
		}
		return joinProgress("the command has finished", st.Rolling.WaitingFor), checkRunNotStopped(st)
	}

	self, _ := st.FindNode(cmd.node)
	if cmd.request.Reboot || st.Rolling == nil && outOfServiceReason(st, self) != "" {
		return "", refusef("reboot the node or restart its services if needed, and run `hactl node resume "+cmd.node+"`",
			"the command has succeeded, but an administrator has ended the turn of %s", cmd.node)
	}
	if progress, isReady := standbyReadiness(st, self); !isReady {
		return progress, nil
	}
	return "", nil
}

// ownTurn returns the turn that the leader has granted to this process, even if it has failed, or nil.
func (cmd *patchCmd) ownTurn(st api.Status) *cluster.RollingTurn {
	//safeguard:patch-foreign-turn
	if st.Rolling == nil || st.Rolling.Patch == nil || st.Rolling.Patch.ID != cmd.request.ID {
		return nil
	}
	return &st.Rolling.Turns[0]
}

// patchWitness patches a node that cannot request a turn, because a witness has read-only access to the cluster.
func (cmd *patchCmd) patchWitness(ctx context.Context) error {
	if err := cmd.await(ctx, cmd.StartTimeout, "the command was not started", checkWitnessIsSpare); err != nil {
		return err
	}
	if err := cmd.runCommand(ctx); err != nil {
		return refusef("repair the cause, and repeat the command", "patching %s has failed: %v", cmd.node, err)
	}
	if !cmd.request.Reboot {
		return nil
	}
	if err := cmd.await(ctx, cmd.StartTimeout, "the command has succeeded, but the node was not rebooted", checkWitnessIsSpare); err != nil {
		return err
	}
	return rebootMachine()
}

// checkWitnessIsSpare returns why the cluster needs the vote of its witness now or soon, or "".
func checkWitnessIsSpare(st api.Status) (waitsFor string, err error) {
	if st.Rolling != nil {
		return "waiting for the end of a patch, a deployment or a rolling run", checkRunNotStopped(st)
	}
	for _, n := range st.Nodes {
		if _, isReady := standbyReadiness(st, n); !isReady || slices.Contains(n.Flags, api.FlagLeaving) {
			return "waiting until node " + n.Name + " is up and ready", nil
		}

		// A member that waits for `hactl sync` may do so all night.
		isBlocked := slices.ContainsFunc(st.Incidents, func(in incident.Description) bool {
			return in.Code == catalog.MoveBlocked && in.Subject.Node == n.Name
		})
		if n.PatchWaitsFor != "" && !isBlocked {
			return "waiting until node " + n.Name + " is patched", nil
		}
	}
	if len(st.Quorum.Unreliable) > 0 {
		return "waiting until node " + st.Quorum.Unreliable[0] + " can vote reliably", nil
	}
	return "", nil
}

// checkRunNotStopped returns the failure that blocks all turns, if there is one.
func checkRunNotStopped(st api.Status) error {
	if st.Rolling == nil || st.Rolling.Stopped.IsZero() {
		return nil
	}
	if node := st.Rolling.PatchedNode(); node != "" {
		failure := describePatchFailure(node, st.Rolling.Stopped)
		return stoppedRunError(st, api.HintFor(failure), failure)
	}
	return refusef("repair the cause, and run `hactl rolling end`", "a rolling run has stopped: %s", st.Rolling.Stopped)
}

func describePatchFailure(node string, cause catalog.Message) catalog.Message {
	return catalog.New(catalog.PatchTurnFailed, "node", node).With(cause)
}

// await shows the progress until check has nothing left to wait for. It tolerates elections and restarts of the agent.
// outcome says what has happened to the node if the wait fails.
func (cmd *patchCmd) await(ctx context.Context, limit time.Duration, outcome string, check func(api.Status) (string, error)) error {
	deadline := time.Now().Add(limit)
	for {
		waitsFor := "waiting for the local agent and a leader"
		if st, err := cmd.env.fetchStatus(ctx); err == nil && !st.Stale {
			if waitsFor, err = check(st); err != nil || waitsFor == "" {
				return err
			}
		}
		if time.Now().After(deadline) {
			return api.Errorf(api.CodeTimeout, "run `hactl status`", "timed out after %s (%s): %s", timefmt.Duration(limit), outcome, waitsFor)
		}
		if ctx.Err() == nil {
			cmd.progress.show(waitsFor)
		}
		if !cmd.env.waitForNextPoll(ctx) {
			return refusef("run `hactl status`", "interrupted (%s)", outcome)
		}
	}
}

func joinProgress(step, reason string) string {
	if reason == "" {
		return step
	}
	return step + ": " + reason
}

// requestStep changes what the next request says.
func (cmd *patchCmd) requestStep(step cluster.RollingStep, failure string) {
	cmd.mu.Lock()
	defer cmd.mu.Unlock()
	cmd.request.Step, cmd.request.Error = step, failure
}

func (cmd *patchCmd) sendRequest(ctx context.Context) error {
	cmd.mu.Lock()
	defer cmd.mu.Unlock()
	_, err := callAgent(ctx, cmd.env, api.PatchRequestLifetime, func(c *api.Client, ctx context.Context) (api.Reply, error) {
		return c.Write(ctx, api.PatchRequest{Patch: cmd.request})
	})
	return err
}

// keepRequestAlive repeats the request until the returned function withdraws it. Errors are expected while the agent
// restarts, and the leader notices if they last.
func (cmd *patchCmd) keepRequestAlive(ctx context.Context) (withdraw func()) {
	ctx = context.WithoutCancel(ctx)
	repeating, stop := context.WithCancel(ctx)
	var sender sync.WaitGroup
	sender.Go(func() {
		for clock.Sleep(repeating, cmd.env.PollInterval) {
			_ = cmd.sendRequest(ctx)
		}
	})
	return func() {
		stop()
		sender.Wait()
		cmd.requestStep(cluster.RollingDone, "")
		_ = cmd.sendRequest(ctx)
	}
}

// reportFailure gives the leader time to record the cause of a failure, also after Ctrl-C. Without the cause, the turn
// still fails when this process is gone.
func (cmd *patchCmd) reportFailure(ctx context.Context, cause error) error {
	cmd.requestStep(cluster.RollingFailed, cause.Error())
	_ = cmd.await(context.WithoutCancel(ctx), defaultTimeout, "", func(st api.Status) (string, error) {
		if turn := cmd.ownTurn(st); turn == nil || turn.IsFinished() {
			return "", nil
		}
		return "reporting the failure to the cluster", nil
	})
	failure := describePatchFailure(cmd.node, catalog.Quote(cause.Error()))
	return refusef(api.HintFor(failure), "%s", failure)
}

// exitRebootRequired is ERROR_SUCCESS_REBOOT_REQUIRED, with which Windows installers report a success. Exit codes on
// other systems end at 255.
const exitRebootRequired = 3010

// runCommand runs the user's command. The error omits the arguments, which may contain passwords.
func (cmd *patchCmd) runCommand(ctx context.Context) error {
	// A lost SSH connection must not leave packages half installed. The command inherits that SIGHUP is ignored, and
	// writes to a pipe that stays open.
	surviveClosedTerminal()
	output := lossyWriter{cmd.env.Err}

	name := filepath.Base(cmd.Command[0])
	cmd.progress.show("running " + name)
	cmd.env.endLiveLine()
	child := exec.CommandContext(ctx, cmd.Command[0], cmd.Command[1:]...)
	child.Stdout, child.Stderr = output, output

	err := runProcessTree(child)
	if exit, ok := errors.AsType[*exec.ExitError](err); ok && exit.ExitCode() == exitRebootRequired {
		if !cmd.request.Reboot {
			cmd.env.warnf("%s has succeeded, but its changes need a reboot (exit code %d). To reboot this node, run "+
				"`hactl node patch --reboot -- cmd /c exit`", name, exitRebootRequired)
		}
		return nil
	}

	// ErrWaitDelay means that the command has succeeded, and has started a daemon that keeps the pipe open.
	if err != nil && !errors.Is(err, exec.ErrWaitDelay) {
		return fmt.Errorf("running %s: %w", name, err)
	}
	return nil
}

// A lossyWriter discards what it cannot write.
type lossyWriter struct{ to io.Writer }

func (w lossyWriter) Write(p []byte) (int, error) {
	_, _ = w.to.Write(p)
	return len(p), nil
}

// rebootMachine starts a graceful reboot.
func rebootMachine() error {
	ctx, cancel := context.WithTimeout(context.Background(), shutdownTimeout)
	defer cancel()
	out, err := exec.CommandContext(ctx, rebootCommand[0], rebootCommand[1:]...).CombinedOutput()
	if isKilledByShutdown := isDisconnect(err) && ctx.Err() == nil; err != nil && !isKilledByShutdown {
		return fmt.Errorf("rebooting after the command: %w: %s", err, out)
	}
	return nil
}
