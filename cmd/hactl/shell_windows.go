package main

import (
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"hacluster/internal/base/proc"
)

// rebootCommand starts a reboot. Without /f, an application of a logged-in user could block it. Services still stop
// gracefully.
var rebootCommand = []string{"shutdown", "/r", "/f", "/t", "0"}

// shellPrefix is the argument list that runs a command line. With /S, cmd.exe removes the outer quotes of the
// line and keeps all others.
var shellPrefix = []string{"cmd.exe", "/S", "/C"}

// runProcessTree runs cmd. If its context is canceled, its descendants are terminated too.
func runProcessTree(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	if last := len(cmd.Args) - 1; slices.Equal(cmd.Args[:last], shellPrefix) {
		// Package exec would escape the quotes in the line with backslashes, which cmd.exe does not understand.
		cmd.SysProcAttr.CmdLine = strings.Join(shellPrefix, " ") + ` "` + cmd.Args[last] + `"`
	}
	end, err := proc.StartIsolated(cmd)
	defer end()
	if err != nil {
		return err
	}
	return cmd.Wait()
}
