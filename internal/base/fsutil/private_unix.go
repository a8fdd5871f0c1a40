//go:build unix

package fsutil

import "os"

// MakePrivateDir creates a directory, with its parents, that only the current user can access. It does not
// change an existing directory.
func MakePrivateDir(path string) error { return os.MkdirAll(path, 0o700) }

// restrictFile does nothing, because os.CreateTemp creates files with mode 0600.
func restrictFile(string) error { return nil }

// CheckOwner accepts every path on Linux, where only root can create the directories of had. See Ownership.
func CheckOwner(string) error { return nil }

// CheckOwnerRecursively accepts every directory on Linux, like CheckOwner.
func CheckOwnerRecursively(string) error { return nil }
