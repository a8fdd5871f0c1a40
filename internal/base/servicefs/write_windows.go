package servicefs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"strings"

	"golang.org/x/sys/windows"
)

// CreatingFor returns an FS whose new files and directories the account of a service can use. The account's name has the
// form that the service control manager stores.
func (f FS) CreatingFor(u User) FS {
	f.account = u.Name
	return f
}

// lookupAccount returns the security identifier of a service's account, as text.
func lookupAccount(name string) (string, error) {
	// The service control manager uses these names in every language.
	switch strings.ToLower(name) {
	case "", "localsystem", `.\localsystem`:
		return "S-1-5-18", nil
	case `nt authority\localservice`:
		return "S-1-5-19", nil
	case `nt authority\networkservice`:
		return "S-1-5-20", nil
	}

	if user, isLocal := strings.CutPrefix(name, `.\`); isLocal {
		computer, err := windows.ComputerName()
		if err != nil {
			return "", err
		}
		name = computer + `\` + user
	}
	sid, _, _, err := windows.LookupSID("", name)
	if err != nil {
		return "", fmt.Errorf("looking up the account %s: %w", name, err)
	}
	return sid.String(), nil
}

// WriteNew creates a file that only administrators and the account of CreatingFor can access, and the missing directories
// above it. It fails if the name exists.
func (f FS) WriteNew(name string, content io.Reader) error {
	if err := CheckSelftest(); err != nil {
		return err
	}
	return f.writeNew(name, content)
}

func (f FS) writeNew(name string, content io.Reader) error {
	sid, err := lookupAccount(f.account)
	if err != nil {
		return err
	}
	forFile, fileErr := windows.SecurityDescriptorFromString("D:P(A;;FA;;;SY)(A;;FA;;;BA)(A;;FA;;;" + sid + ")")
	forDirs, dirErr := windows.SecurityDescriptorFromString("D:(A;OICI;FA;;;SY)(A;OICI;FA;;;BA)(A;OICI;FA;;;" + sid + ")")
	if err := errors.Join(fileErr, dirErr); err != nil {
		return err
	}

	if err := f.mkdirAll(filepath.Dir(name), forDirs); err != nil {
		return err
	}
	file, err := f.open(operation{access: windows.FILE_GENERIC_WRITE, createWith: forFile,
		options: windows.FILE_NON_DIRECTORY_FILE | windows.FILE_OPEN_REPARSE_POINT}, name)
	if err != nil {
		return err
	}
	_, err = io.Copy(file, content)
	return errors.Join(err, file.Close())
}

func (f FS) mkdirAll(dir string, permissions *windows.SECURITY_DESCRIPTOR) error {
	if _, err := f.Stat(dir); !errors.Is(err, fs.ErrNotExist) || dir == filepath.Dir(dir) {
		return err
	}
	if err := f.mkdirAll(filepath.Dir(dir), permissions); err != nil {
		return err
	}
	created, err := f.open(operation{access: windows.FILE_GENERIC_READ, options: windows.FILE_DIRECTORY_FILE, createWith: permissions}, dir)
	if err != nil {
		return err
	}
	return created.Close()
}

// Remove removes a file, or a link to a file.
func (f FS) Remove(name string) error {
	if err := CheckSelftest(); err != nil {
		return err
	}
	return f.remove(name)
}

func (f FS) remove(name string) error {
	file, err := f.open(opRemove, name)
	if err != nil {
		return err
	}
	defer file.Close()

	deleteFile := byte(1) // FILE_DISPOSITION_INFO
	if err := windows.SetFileInformationByHandle(windows.Handle(file.Fd()), windows.FileDispositionInfo, &deleteFile, 1); err != nil {
		return &fs.PathError{Op: "remove", Path: name, Err: err}
	}
	return nil
}
