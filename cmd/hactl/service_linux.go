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

	"github.com/prometheus/procfs"

	"hacluster/internal/config"
	"hacluster/internal/text"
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

// findSupervisor returns the PID of a `had run` process that uses the given had.toml, or 0. Between two
// starts of its agent, that process has neither a socket nor a file lock by which it could be detected.
func findSupervisor(file string) (pid int) {
	procs, err := procfs.AllProcs()
	if err != nil {
		return 0
	}
	for _, p := range procs {
		args, _ := p.CmdLine() // The process may have exited.
		if len(args) < 2 || filepath.Base(args[0]) != "had" || args[1] != "run" {
			continue
		}
		if path := configPathFromArgs(args); path == file || path == filepath.Clean(file) {
			return p.PID
		}
	}
	return 0
}

// configPathFromArgs returns the had.toml that a command line of had selects.
func configPathFromArgs(args []string) string {
	path := config.NodeFile()
	for i, a := range args {
		for _, name := range []string{"--config", "-config", "-c"} {
			if a == name && i+1 < len(args) {
				path = args[i+1]
			} else if v, ok := strings.CutPrefix(a, name+"="); ok {
				path = v
			}
		}
	}
	return path
}
