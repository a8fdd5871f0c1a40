//go:build !linux

package deploy

import (
	"io"

	"hacluster/internal/app/drift"
)

// ReadSynced returns ErrSyncUnsupported.
func ReadSynced(drift.FileID, drift.Location, map[string]Target, func(io.Reader) error) (SyncedFile, error) {
	return SyncedFile{}, ErrSyncUnsupported
}

// Spellings returns the path as it is.
func (Target) Spellings(path string) []string { return []string{path} }
