package main

import (
	"context"
	"os/exec"
)

// serviceManager is net.exe because, unlike sc.exe, it waits until the service has stopped or started.
const serviceManager = "net.exe"

func serviceExists(ctx context.Context, service string) bool {
	return exec.CommandContext(ctx, "sc.exe", "query", service).Run() == nil
}
