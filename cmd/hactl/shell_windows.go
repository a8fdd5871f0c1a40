package main

import (
	"os/exec"
	"syscall"

	"hacluster/internal/proc"
)

// shell runs a command line.
var shell = []string{"cmd.exe", "/C"}

// runWhole runs a command. When its context ends, everything that the command has started ends too.
func runWhole(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{}
	end, err := proc.StartIsolated(cmd)
	defer end()
	if err != nil {
		return err
	}
	return cmd.Wait()
}
