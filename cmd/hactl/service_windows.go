package main

import (
	"context"
	"os/exec"
)

// startAgent does nothing. The user starts the agent with `had install --now`.
func (nodeSetup) startAgent(context.Context) (bool, error) { return false, nil }

// serviceManager is net.exe because, unlike sc.exe, it waits until the service has stopped or started.
const serviceManager = "net.exe"

func serviceExists(ctx context.Context, service string) bool {
	return exec.CommandContext(ctx, "sc.exe", "query", service).Run() == nil
}
