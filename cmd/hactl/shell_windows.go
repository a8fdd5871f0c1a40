package main

import (
	"os/exec"
	"syscall"

	"hacluster/internal/proc"
)

// shellPrefix is the argument list that runs a command line.
var shellPrefix = []string{"cmd.exe", "/C"}

// runProcessTree runs cmd. If its context is canceled, its descendants are terminated too.
func runProcessTree(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	end, err := proc.StartIsolated(cmd)
	defer end()
	if err != nil {
		return err
	}
	return cmd.Wait()
}
