//go:build unix

package pki

import (
	"errors"
	"os"
)

// syncDir makes a rename in the directory survive a power cut (fsync(2): the directory entry needs a sync of its own).
func syncDir(dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// MakePrivateDir makes a folder, with its parents, that only this user may enter. One that exists stays as it is.
func MakePrivateDir(path string) error { return os.MkdirAll(path, 0o700) }

// restrictFile does nothing: os.CreateTemp makes files of mode 0600.
func restrictFile(string) error { return nil }

// CheckOwner accepts every path on Linux, where only root can create the directories of had. See Ownership.
func CheckOwner(string) error { return nil }

// CheckOwnerRecursively accepts every directory on Linux, like CheckOwner.
func CheckOwnerRecursively(string) error { return nil }
