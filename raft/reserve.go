package raft

import (
	"os"
	"path/filepath"
	"time"
)

// A full disk would stop the agent at the next log write, and with it all groups on this node. The store
// therefore keeps a reserve file, which it deletes when the disk is full. The freed space is enough for
// thousands of entries.

const (
	reserveFile          = "reserve"
	reserveSize          = 8 << 20
	reserveCheckInterval = time.Minute // between attempts to recreate the file
)

// releaseReserve deletes the reserve file and reports whether that succeeded.
func releaseReserve(dir string) bool { return os.Remove(filepath.Join(dir, reserveFile)) == nil }

// ensureReserve recreates a missing reserve file. It ignores errors, because the node also works without a
// reserve.
func (s *store) ensureReserve() {
	if s.readOnly || time.Since(s.reserveCheckedAt) < reserveCheckInterval {
		return
	}
	s.reserveCheckedAt = time.Now()
	path := filepath.Join(filepath.Dir(s.path), reserveFile)
	if _, err := os.Stat(path); err == nil {
		return
	}
	if err := allocate(path, reserveSize); err != nil {
		os.Remove(path)
	}
}
