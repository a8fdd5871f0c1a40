//go:build !linux && !windows

package main

import (
	"os/exec"

	"hacluster/internal/manage/lifecycle"
)

// rebootCommand starts a graceful reboot.
var rebootCommand = []string{"shutdown", "-r", "now"}

// shellPrefix is the argument list that runs a command line.
var shellPrefix = []string{"/bin/sh", "-c"}

// runProcessTree fails because the descendants of a command cannot be tracked on this platform.
func runProcessTree(*exec.Cmd) error { return lifecycle.RequireNodePlatform("rolling run") }
