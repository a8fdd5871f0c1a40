package main

import (
	"context"
	"os/exec"
	"strings"
)

const serviceManager = "systemctl"

func serviceExists(ctx context.Context, service string) bool {
	out, err := exec.CommandContext(ctx, serviceManager, "show", "--property=LoadState", service).Output()
	return err == nil && strings.TrimSpace(string(out)) == "LoadState=loaded"
}
