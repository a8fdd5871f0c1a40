package main

import (
	"bytes"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"os/signal"
	"slices"
	"syscall"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/lifecycle"
)

// managesAgent reports whether the service manager runs the agent of this had.toml, so that hactl can stop and start it.
func (e *env) managesAgent(ctx context.Context) bool {
	service := lifecycle.ServiceName(e.Config)
	standard := e.Config == config.NodeFile() || service != "had"
	return standard && e.Remote == "" && serviceExists(ctx, service)
}

// controlAgent has the service manager "stop" or "start" the agent, and waits for the result.
func (e *env) controlAgent(ctx context.Context, action string) error {
	service := lifecycle.ServiceName(e.Config)
	if out, err := exec.CommandContext(ctx, serviceManager, action, service).CombinedOutput(); err != nil {
		return fmt.Errorf("running %s %s %s: %w: %s", serviceManager, action, service, err, bytes.TrimSpace(out))
	}
	return nil
}

// A repair changes the files of this node, which needs a stopped agent.
type repair interface {
	// ask shows the plan and has the user confirm it. It changes nothing.
	ask(ctx context.Context, local lifecycle.StoppedNode) error
	// commit checks the plan again and carries it out. It asks nothing.
	commit(ctx context.Context, local lifecycle.StoppedNode) error
}

// runRepair asks all questions first, and starts the agent afterwards. It stops a running agent only if that has no quorum,
// so the command is harmless on a node that is serving. If the repair fails, the agent is left as it was found. Without a
// service manager, stopping and starting are left to the user.
func (e *env) runRepair(ctx context.Context, r repair) (started bool, err error) {
	isManaged := e.managesAgent(ctx)
	local, err := e.inspectNode(ctx, isManaged)
	if err != nil {
		return false, err
	}
	if err := r.ask(ctx, local); err != nil {
		return false, err
	}

	// Quorum may have returned while the user was thinking.
	if local, err = e.inspectNode(ctx, isManaged); err != nil {
		return false, err
	}
	surviveClosedTerminal()
	wasRunning := local.IsRunning
	if wasRunning {
		if !e.JSON {
			e.progressf("Stopping had on this node.")
		}
		if err = e.controlAgent(context.WithoutCancel(ctx), "stop"); err == nil {
			local, err = lifecycle.Inspect(ctx, e.Config)
		}
	}
	if err == nil {
		err = r.commit(ctx, local)
	}

	if !isManaged || err != nil && !wasRunning {
		return false, err
	}
	if err != nil && !e.JSON {
		e.progressf("The command did not complete. Starting had on this node again.")
	}
	startErr := e.controlAgent(context.WithoutCancel(ctx), "start")
	if startErr != nil {
		e.warnf("failed to start had: %v", startErr)
	}
	return startErr == nil, err
}

// inspectNode describes this node for a repair. Its agent may be running only if hactl can stop it.
func (e *env) inspectNode(ctx context.Context, isManaged bool) (lifecycle.StoppedNode, error) {
	if !isManaged {
		return lifecycle.Inspect(ctx, e.Config)
	}
	st, err := e.fetchStatus(ctx)
	if err != nil {
		return lifecycle.Inspect(ctx, e.Config)
	}
	if st.Leader != "" {
		return lifecycle.StoppedNode{}, refusef("check `hactl status`. To continue anyway, stop had on this node first",
			"had is running on this node, and the cluster has quorum with the leader %s", st.Leader)
	}
	return lifecycle.InspectRunning(e.Config)
}

// warnOfRestart says what a repair costs on a node that owns a group.
func (e *env) warnOfRestart(local lifecycle.StoppedNode) {
	isOwner := slices.ContainsFunc(slices.Collect(maps.Values(local.Store.State.Groups)), func(g cluster.GroupState) bool {
		return g.Owner == local.Identity.Name
	})
	if local.IsRunning && isOwner && !e.JSON {
		e.printItem("Impact", "had restarts, which kills the services that are frozen on this node. Their users must log in again.")
	}
}

// surviveClosedTerminal lets this process and its children continue if an SSH connection is lost.
func surviveClosedTerminal() {
	signal.Ignore(syscall.SIGHUP)
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE)
}
