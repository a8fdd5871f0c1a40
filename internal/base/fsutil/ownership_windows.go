package fsutil

import (
	"errors"
	"io/fs"
	"path/filepath"

	"golang.org/x/sys/windows"
)

// CheckOwner applies Ownership.Check to a path. The error wraps fs.ErrNotExist if the path does not exist.
func CheckOwner(path string) error {
	self, err := windows.GetCurrentProcessToken().GetTokenUser()
	if err != nil {
		return err
	}
	o, err := readOwnership(path)
	if err != nil {
		return &fs.PathError{Op: "reading the owner of", Path: path, Err: err}
	}
	return o.Check(self.User.Sid.String())
}

// CheckOwnerRecursively applies CheckOwner to a directory and its contents. A missing directory is no error.
func CheckOwnerRecursively(dir string) error {
	return filepath.WalkDir(dir, func(path string, _ fs.DirEntry, err error) error {
		if err == nil {
			err = CheckOwner(path)
		}
		if errors.Is(err, fs.ErrNotExist) {
			return nil
		}
		return err
	})
}

// readOwnership uses one handle that does not follow links, so that both facts describe the same object.
func readOwnership(path string) (Ownership, error) {
	o := Ownership{Path: path}
	name, err := windows.UTF16PtrFromString(path)
	if err != nil {
		return o, err
	}
	h, err := windows.CreateFile(name, windows.READ_CONTROL|windows.FILE_READ_ATTRIBUTES,
		windows.FILE_SHARE_READ|windows.FILE_SHARE_WRITE|windows.FILE_SHARE_DELETE, nil, windows.OPEN_EXISTING,
		windows.FILE_FLAG_BACKUP_SEMANTICS|windows.FILE_FLAG_OPEN_REPARSE_POINT, 0)
	if err != nil {
		return o, err
	}
	defer windows.CloseHandle(h)
	var info windows.ByHandleFileInformation
	if err := windows.GetFileInformationByHandle(h, &info); err != nil {
		return o, err
	}
	o.ReparsePoint = info.FileAttributes&windows.FILE_ATTRIBUTE_REPARSE_POINT != 0
	sd, err := windows.GetSecurityInfo(h, windows.SE_FILE_OBJECT, windows.OWNER_SECURITY_INFORMATION)
	if err != nil {
		return o, err
	}
	owner, _, err := sd.Owner()
	if owner != nil {
		o.OwnerSID = owner.String()
	}
	return o, err
}
