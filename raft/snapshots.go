package raft

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"
)

// snapshotDir is the subdirectory in which the library stores snapshots.
const snapshotDir = "snapshots"

func openSnapshots(dir string, logger hclog.Logger) (hraft.SnapshotStore, error) {
	s, err := hraft.NewFileSnapshotStoreWithLogger(dir, snapshotsKept, logger)
	if err != nil {
		return nil, fmt.Errorf("%w: opening the snapshots in %s: %w", ErrStorage, filepath.Join(dir, snapshotDir), err)
	}
	return s, nil
}

// removeIncompleteSnapshots removes snapshots that a crash left half written or half deleted. The library
// would keep them forever and warn about them.
func removeIncompleteSnapshots(dir string) {
	all, _ := filepath.Glob(filepath.Join(dir, snapshotDir, "*")) // Glob fails only on a malformed pattern.
	for _, path := range all {
		_, err := os.Stat(filepath.Join(path, "meta.json"))
		if filepath.Ext(path) == ".tmp" || errors.Is(err, os.ErrNotExist) {
			_ = os.RemoveAll(path)
		}
	}
}
