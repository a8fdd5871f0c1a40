//go:build !linux && !windows

package main

import "os/exec"

// shellPrefix is the argument list that runs a command line.
var shellPrefix = []string{"/bin/sh", "-c"}

// runProcessTree fails because the descendants of a command cannot be tracked on this platform.
func runProcessTree(*exec.Cmd) error { return requireNodePlatform("rolling run") }
