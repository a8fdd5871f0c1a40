package pki

import (
	"errors"
	"fmt"
	"io/fs"
	"os"

	"golang.org/x/sys/windows"
)

// syncDir does nothing: busy.Rename returns when the new name is on disk.
func syncDir(string) error { return nil }

// MakePrivateDir creates a directory, with its parents, and restricts it and its future contents to SYSTEM and
// administrators. It returns an *UntrustedError if another user has created the directory or anything in it.
func MakePrivateDir(path string) error {
	if err := os.MkdirAll(path, 0o700); err != nil {
		return err
	}
	// This check comes first, because protect replaces the owner and follows links.
	if err := CheckOwner(path); err != nil {
		return err
	}
	if err := restrictToAdmins(path, "OICI"); err != nil {
		return err
	}
	// Until now the permissions inherited from ProgramData allowed any user to add files.
	return CheckOwnerRecursively(path)
}

// restrictFile keeps a new file for SYSTEM and administrators, whatever its folder allows.
func restrictFile(file string) error { return restrictToAdmins(file, "") }

// restrictToAdmins sets the owner and the access rights, and cuts off those of the parent. inherit has the flags for what is
// made below: see "ACE strings" in Microsoft's documentation.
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
	if errors.Is(err, windows.ERROR_INVALID_OWNER) { // this user is no administrator, or not elevated
		err = fs.ErrPermission
	}
	if err != nil {
		return &fs.PathError{Op: "protecting", Path: path, Err: err}
	}
	return nil
}
