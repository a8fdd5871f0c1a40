package fsutil

import (
	"fmt"
	"slices"
)

// Well-known security identifiers (SIDs) of Windows.
const (
	sidSystem         = "S-1-5-18"
	sidAdministrators = "S-1-5-32-544"
)

// Ownership describes who controls a file or directory on Windows.
//
// Any user may create a directory in ProgramData, and the agent runs the scripts of its configuration as SYSTEM. So
// had must not use files that another user has created or redirected.
type Ownership struct {
	Path         string
	OwnerSID     string
	ReparsePoint bool // a junction, symbolic link or mount point
}

// Check returns an *UntrustedError unless the path is an ordinary file or directory that belongs to SYSTEM, to
// Administrators, or to processSID, the account of the calling process.
func (o Ownership) Check(processSID string) error {
	if o.ReparsePoint || !slices.Contains([]string{sidSystem, sidAdministrators, processSID}, o.OwnerSID) {
		return &UntrustedError{o}
	}
	return nil
}

// UntrustedError means that a user who is not an administrator may control a path.
type UntrustedError struct{ Ownership Ownership }

func (e *UntrustedError) Error() string {
	if e.Ownership.ReparsePoint {
		return fmt.Sprintf("cannot trust %s: it is a junction, symbolic link or mount point", e.Ownership.Path)
	}
	return fmt.Sprintf("cannot trust %s: its owner is %s, not SYSTEM or Administrators", e.Ownership.Path, e.Ownership.OwnerSID)
}

// Remedy returns instructions for the administrator.
func (e *UntrustedError) Remedy() string {
	if e.Ownership.ReparsePoint {
		return "Remove the link, and use an ordinary file or directory."
	}
	return fmt.Sprintf(`If you did not create it, delete it. Otherwise run: icacls "%s" /setowner *%s`, e.Ownership.Path,
		sidAdministrators)
}
