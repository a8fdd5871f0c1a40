package main

import (
	"errors"
	"io/fs"
	"path/filepath"

	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/pki"
)

// loadNode reads had.toml and verifies that this version may use the files of the node. It changes nothing, and must
// come before the supervisor starts, because the supervisor stops the services of an expired lease.
func loadNode(file string) (config.Node, error) {
	for _, path := range []string{filepath.Dir(file), file} {
		if err := pki.CheckOwner(path); err != nil {
			return config.Node{}, err
		}
	}
	n, err := config.LoadNode(file)
	if err != nil {
		return n, err
	}
	for _, dir := range []string{n.DataDir, filepath.Dir(n.TLS.Key), filepath.Dir(n.Socket)} {
		if err := pki.CheckOwner(dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return n, err
		}
	}
	return n, identity.CheckFormat(n.DataDir)
}
