//go:build !linux

package deploy

import (
	"io"

	"hacluster/internal/drift"
	"hacluster/internal/servicefs"
)

// ReadSynced returns ErrSyncUnsupported.
func ReadSynced(drift.FileID, drift.Location, map[string]servicefs.User, func(io.Reader) error) (SyncedFile, error) {
	return SyncedFile{}, ErrSyncUnsupported
}

// Spellings returns the path as it is.
func (Target) Spellings(path string) []string { return []string{path} }
