//go:build !linux && !windows

package main

import (
	"os/exec"

	"hacluster/internal/lifecycle"
)

// shellPrefix is the argument list that runs a command line.
var shellPrefix = []string{"/bin/sh", "-c"}

// runProcessTree fails because the descendants of a command cannot be tracked on this platform.
func runProcessTree(*exec.Cmd) error { return lifecycle.RequireNodePlatform("rolling run") }
