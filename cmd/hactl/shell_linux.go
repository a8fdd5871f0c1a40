package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
)

// rebootCommand starts a graceful reboot.
var rebootCommand = []string{"systemctl", "reboot"}

// shellPrefix is the argument list that runs a command line.
var shellPrefix = []string{"/bin/sh", "-c"}

// terminateTimeout is the time between SIGTERM and SIGKILL for an interrupted command.
const terminateTimeout = 10 * time.Second

// runProcessTree runs cmd. If its context is canceled, its descendants are terminated too.
func runProcessTree(cmd *exec.Cmd) error {
	var all []proc.ID
	cmd.WaitDelay = terminateTimeout
	cmd.Cancel = func() error {
		main, err := proc.Identify(cmd.Process.Pid)
		if err != nil {
			return os.ErrProcessDone
		}
		all, err = proc.FindRelated(main, "")
		for _, p := range all {
			err = errors.Join(err, p.Signal(unix.SIGTERM))
		}
		return err
	}
	err := cmd.Run()
	ctx, cancel := context.WithTimeout(context.Background(), terminateTimeout)
	defer cancel()
	for _, p := range all {
		d, watchErr := proc.WatchExit(p)
		if watchErr != nil {
			continue
		}
		select {
		case <-d.Done():
		case <-ctx.Done():
			err = errors.Join(err, p.Signal(unix.SIGKILL))
		}
		d.Stop()
	}
	return err
}
