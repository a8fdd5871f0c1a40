package fsutil

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/windows"
)

// MakePrivateDir creates a directory, with its parents, and restricts it and its future contents to SYSTEM and
// administrators. It returns an *UntrustedError if another user has created the directory or anything in it.
func MakePrivateDir(path string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	// This check comes first, because restrictToAdmins replaces the owner and follows links.
	if err := CheckOwner(path); err != nil {
		return err
	}
	if err := restrictToAdmins(path, "OICI"); err != nil {
		return err
	}
	// Until now the permissions inherited from ProgramData allowed any user to add files.
	return CheckOwnerRecursively(path)
}

// restrictFile restricts a file to SYSTEM and administrators, whatever its directory allows.
func restrictFile(file string) error { return restrictToAdmins(file, "") }

// restrictToAdmins makes Administrators the owner, grants access only to them and SYSTEM, and removes
// inherited permissions. inherit holds the inheritance flags (see "ACE Strings" in Microsoft's
// documentation).
func restrictToAdmins(path, inherit string) error {
	sd, err := windows.SecurityDescriptorFromString(
		fmt.Sprintf("O:BAD:P(A;%[1]s;FA;;;SY)(A;%[1]s;FA;;;BA)", inherit))
	if err != nil {
		return err
	}
	owner, _, err := sd.Owner()
	if err != nil {
		return err
	}
	dacl, _, err := sd.DACL()
	if err != nil {
		return err
	}
	err = windows.SetNamedSecurityInfo(path, windows.SE_FILE_OBJECT, windows.OWNER_SECURITY_INFORMATION|
		windows.DACL_SECURITY_INFORMATION|windows.PROTECTED_DACL_SECURITY_INFORMATION, owner, nil, dacl, nil)
	if errors.Is(err, windows.ERROR_INVALID_OWNER) { // The process is not running as an elevated administrator.
		err = fs.ErrPermission
	}
	if err != nil {
		return &fs.PathError{Op: "protecting", Path: path, Err: err}
	}
	return nil
}
