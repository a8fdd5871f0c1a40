//go:build unix

package pki

import (
	"errors"
	"os"
)

// syncDir makes a rename in dir survive a power failure. A directory entry needs its own fsync(2).
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// MakePrivateDir creates a directory, with its parents, that only the current user can access. It does not
// change an existing directory.
func MakePrivateDir(path string) error { return os.MkdirAll(path, 0o700) }

// restrictFile does nothing, because os.CreateTemp creates files with mode 0600.
func restrictFile(string) error { return nil }

// CheckOwner accepts every path on Linux, where only root can create the directories of had. See Ownership.
func CheckOwner(string) error { return nil }

// CheckOwnerRecursively accepts every directory on Linux, like CheckOwner.
func CheckOwnerRecursively(string) error { return nil }
