package main

import (
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/peer/identity"
)

// loadNode reads had.toml and verifies that this version may use the files of the node. It changes nothing, and must
// come before the supervisor starts, because the supervisor stops the services of an expired lease.
func loadNode(file string) (config.Node, error) {
	for _, path := range []string{filepath.Dir(file), file} {
		if err := fsutil.CheckOwner(path); err != nil {
			return config.Node{}, err
		}
	}
	n, err := config.LoadNode(file)
	if err != nil {
		return n, err
	}
	for _, dir := range []string{n.DataDir, filepath.Dir(n.TLS.Key), filepath.Dir(n.Socket)} {
		if err := fsutil.CheckOwner(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return n, err
		}
	}
	return n, identity.CheckFormat(n.DataDir)
}

// loadNodeForInstall is like loadNode, but adds advice for a user who runs `had install`.
func loadNodeForInstall(file string) (config.Node, error) {
	n, err := loadNode(file)
	var pathErr *fs.PathError
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w\n  what to do: run `hactl init` or `hactl join` first to create this file", err)
	} else if errors.As(err, &pathErr) { // This includes sharing violations on Windows.
		err = fmt.Errorf("%w\n  what to do: run the command as %s, and close any program "+
			"that has this file open", err, text.AdminAccount)
	}
	return n, err
}

// isTransientOpenError reports whether a file could not be opened for a reason that a restart may fix. On
// Windows, for example, another program may have the file open exclusively.
func isTransientOpenError(err error) bool {
	pathErr, ok := errors.AsType[*fs.PathError](err)
	if !ok || pathErr.Op != "open" {
		return false
	}
	return !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission)
}
