package main

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"os"
	"os/exec"
	"path/filepath"

	"hacluster/internal/text"
)

// start has the agent of a new node enabled and started, and reports whether it runs. It does so only where a package
// has installed the unit: whoever has copied the programs decides how they run.
func (v place) start(ctx context.Context) (runs bool, err error) {
	if !v.Start {
		return false, nil
	}
	for _, needed := range []string{filepath.Join(text.PackagedUnitDir, "had.service"), "/run/systemd/system"} {
		if _, err := os.Stat(needed); err != nil {
			return false, nil
		}
	}
	args := []string{"install", "--now"}
	if v.Instance != "" {
		args = append(args, "--instance", v.Instance)
	}
	if out, err := exec.CommandContext(ctx, "/usr/bin/had", args...).CombinedOutput(); err != nil {
		return false, &localError{err: errors.New("the node is made, but its agent does not start: " +
			cmp.Or(string(bytes.TrimSpace(out)), err.Error())),
			hint: "see `" + text.TailLogCommand("had") + "`, then run had install --now"}
	}
	return true, nil
}
