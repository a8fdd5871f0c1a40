package main

import (
	"bytes"
	"context"
	"fmt"
	"os/exec"

	"hacluster/internal/config"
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

// withAgentStopped runs a recovery step that changes the files of this node, and starts the agent afterwards. It stops
// a running agent only if that has no quorum, so the command is harmless on a node that is serving. If the step fails,
// the agent is left as it was found. Without a service manager, stopping and starting are left to the user. confirmed
// is the value of --yes.
func (e *env) withAgentStopped(ctx context.Context, confirmed bool, step func() error) (started bool, err error) {
	if !e.managesAgent(ctx) {
		return false, step()
	}
	st, err := e.fetchStatus(ctx)
	wasRunning := err == nil
	if wasRunning {
		if st.Leader != "" {
			return false, refusef("check `hactl status`. To continue anyway, stop had on this node first",
				"had is running on this node, and the cluster has quorum with the leader %s", st.Leader)
		}
		if !confirmed && !e.canPrompt() {
			return false, usagef("run the command in a terminal, or add --yes",
				"nothing was changed: cannot ask for confirmation without a terminal or with -o json")
		}
		if !e.JSON {
			e.progressf("Stopping had on this node.")
		}
		if err := e.controlAgent(ctx, "stop"); err != nil {
			return false, err
		}
	}
	if err = step(); err != nil && !wasRunning {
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
