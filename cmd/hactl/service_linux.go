package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"hacluster/internal/base/text"
)

// startAgent enables and starts the agent of a new node, and reports whether it did. It does nothing unless a
// package has installed the unit, because users who copy the binaries decide how to run them.
func (n nodeSetup) startAgent(ctx context.Context) (runs bool, err error) {
	if !n.Start {
		return false, nil
	}
	for _, needed := range []string{filepath.Join(text.PackagedUnitDir, "had.service"), "/run/systemd/system"} {
		if _, err := os.Stat(needed); err != nil {
			return false, nil
		}
	}
	args := []string{"install", "--now"}
	if n.Instance != "" {
		args = append(args, "--instance", n.Instance)
	}
	if out, err := exec.CommandContext(ctx, "/usr/bin/had", args...).CombinedOutput(); err != nil {
		return false, &localError{err: errors.New("the node was created, but had failed to start: " +
			cmp.Or(string(bytes.TrimSpace(out)), err.Error())),
			hint: "check `" + text.TailLogCommand("had") + "`, correct the problem, and run `had install --now`"}
	}
	return true, nil
}

const serviceManager = "systemctl"

func serviceExists(ctx context.Context, service string) bool {
	out, err := exec.CommandContext(ctx, serviceManager, "show", "--property=LoadState", service).Output()
	return err == nil && strings.TrimSpace(string(out)) == "LoadState=loaded"
}
