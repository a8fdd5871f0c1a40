package main

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/proc"
)

// shell runs a command line.
var shell = []string{"/bin/sh", "-c"}

// endsWithin is how long an interrupted command has to end in order.
const endsWithin = 10 * time.Second

// runWhole runs a command. When its context ends, everything that the command has started ends too.
func runWhole(cmd *exec.Cmd) error {
	var all []proc.ID
	cmd.WaitDelay = endsWithin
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
	ctx, cancel := context.WithTimeout(context.Background(), endsWithin)
	defer cancel()
	for _, p := range all {
		d, gone := proc.WatchExit(p)
		if gone != nil {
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
