package servicefs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"unsafe"

	"golang.org/x/sys/windows"

	"hacluster/internal/base/fsutil"
)

// identity has no effect on who opens a path, because only Linux has the helper process.
type identity struct {
	account string // The service's account, which gets access to new files. It is empty for SYSTEM.
}

func (identity) isUnprivileged() bool { return false }

// ForConfiguredPaths returns the zero FS.
func ForConfiguredPaths(...User) FS { return FS{} }

// A refusal is a reason why the rule of this package forbids a path.
type refusal string

func (r refusal) Error() string { return string(r) }

const (
	errLink     refusal = "the path contains a junction, a mount point or a symbolic link, which had does not follow"
	errHardLink refusal = "the file has several hard links, so had does not read it"
	errNoDrive  refusal = "the path does not begin with a drive letter"
)

// IsDenied reports whether an error means that permissions or the rule of this package forbid the access.
func IsDenied(err error) bool {
	_, isRefused := errors.AsType[refusal](err)
	return isRefused || errors.Is(err, fs.ErrPermission) || errors.Is(err, ErrOutside)
}

// An operation holds the arguments of NtCreateFile that turn a path into a handle.
type operation struct {
	access, options uint32
	// createWith has the permissions of a file that must not exist yet. It is nil to open an existing file.
	createWith *windows.SECURITY_DESCRIPTOR
}

var (
	opStat   = operation{}
	opLstat  = operation{options: windows.FILE_OPEN_REPARSE_POINT}
	opRead   = operation{access: windows.FILE_GENERIC_READ}
	opList   = operation{access: windows.FILE_GENERIC_READ, options: windows.FILE_DIRECTORY_FILE}
	opRemove = operation{access: windows.DELETE, options: windows.FILE_OPEN_REPARSE_POINT | windows.FILE_NON_DIRECTORY_FILE}
)

// Open opens a regular file for reading.
func (f FS) Open(name string) (*os.File, error) {
	file, err := f.open(opRead, name)
	if err != nil {
		return nil, err
	}
	if err := checkReadable(file); err != nil {
		file.Close()
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return file, nil
}

// checkReadable returns an error unless a file is regular and has no other name.
func checkReadable(file *os.File) error {
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		return errNotRegular
	}

	var info struct { // FILE_STANDARD_INFO
		AllocationSize, EndOfFile int64
		NumberOfLinks             uint32
		DeletePending, Directory  bool
	}
	err := windows.GetFileInformationByHandleEx(windows.Handle(file.Fd()), windows.FileStandardInfo,
		(*byte)(unsafe.Pointer(&info)), uint32(unsafe.Sizeof(info)))
	switch {
	case err != nil:
		return err
	case info.DeletePending: // A hard link that was removed after it was opened is no longer counted.
		return fs.ErrNotExist
	case info.NumberOfLinks > 1:
		return errHardLink
	}
	return nil
}

// Stat describes a file.
func (f FS) Stat(name string) (fs.FileInfo, error) { return statResult(f.open(opStat, name)) }

func statResult(file *os.File, err error) (fs.FileInfo, error) {
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return fsutil.StatWithChangeTime(file)
}

// OpenDir opens a directory for a caller that reads only some of its entries.
func (f FS) OpenDir(name string) (*os.File, error) { return f.open(opList, name) }

// ReadDir describes the entries of a directory without following links, sorted by name.
func (f FS) ReadDir(name string) ([]fs.FileInfo, error) {
	dir, err := f.OpenDir(name)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	entries, err := readEntries(dir)

	// NTFS updates the size in a directory entry only when the writer closes the file.
	for i, e := range entries {
		if current, err := statResult(perform(opLstat, dir, e.Name())); err == nil {
			entries[i] = current
		}
	}
	return entries, err
}

// open performs an operation on a path that the rule of this package allows.
func (f FS) open(op operation, name string) (file *os.File, err error) {
	start, rest, err := f.splitTrusted(name)
	if err != nil {
		return nil, err
	}
	dir, err := os.Open(start)
	if err != nil {
		return nil, err
	}
	defer dir.Close()

	err = fsutil.RetryWhileInUse(func() error {
		file, err = perform(op, dir, rest)
		return err
	})
	if err != nil {
		return nil, &fs.PathError{Op: "open", Path: name, Err: err}
	}
	return file, nil
}

// splitTrusted splits a path into the directory that Windows may resolve as usual, and the rest.
func (f FS) splitTrusted(name string) (start, rest string, err error) {
	if len(f.dirs) == 0 {
		return f.Within(filepath.Dir(name)).locate(name)
	}
	dir, rest, err := f.locate(name)
	if err != nil {
		return "", "", err
	}
	if dir, err = filepath.Abs(dir); err != nil {
		return "", "", err
	}

	// A file server follows junctions by itself, and the server of a pipe could impersonate this process.
	drive := filepath.VolumeName(dir)
	if len(drive) != len("C:") {
		return "", "", &fs.PathError{Op: "open", Path: name, Err: errNoDrive}
	}
	start = drive + `\`
	return start, filepath.Join(dir[len(start):], rest), nil
}

// perform carries out an operation on a path beneath dir. The kernel refuses to follow a link in any part of that path.
func perform(op operation, dir *os.File, path string) (*os.File, error) {
	if path == "." {
		path = ""
	}
	name, err := windows.NewNTUnicodeString(path)
	if err != nil {
		return nil, err
	}
	object := windows.OBJECT_ATTRIBUTES{RootDirectory: windows.Handle(dir.Fd()), ObjectName: name,
		Attributes: windows.OBJ_CASE_INSENSITIVE | windows.OBJ_DONT_REPARSE, SecurityDescriptor: op.createWith}
	object.Length = uint32(unsafe.Sizeof(object))
	disposition := uint32(windows.FILE_OPEN)
	if op.createWith != nil {
		disposition = windows.FILE_CREATE
	}

	// The service must remain able to write, rename and delete the file.
	const share = windows.FILE_SHARE_READ | windows.FILE_SHARE_WRITE | windows.FILE_SHARE_DELETE
	var handle windows.Handle
	err = windows.NtCreateFile(&handle, op.access|windows.FILE_READ_ATTRIBUTES|windows.SYNCHRONIZE, &object,
		new(windows.IO_STATUS_BLOCK), nil, windows.FILE_ATTRIBUTE_NORMAL, share, disposition,
		op.options|windows.FILE_SYNCHRONOUS_IO_NONALERT, 0, 0)

	switch status, _ := errors.AsType[windows.NTStatus](err); status {
	case windows.STATUS_SUCCESS:
		return os.NewFile(uintptr(handle), filepath.Join(dir.Name(), path)), nil
	case windows.STATUS_REPARSE_POINT_ENCOUNTERED:
		return nil, errLink
	case windows.STATUS_NOT_A_DIRECTORY:
		return nil, syscall.ENOTDIR
	case windows.STATUS_FILE_IS_A_DIRECTORY:
		return nil, errNotRegular
	default:
		return nil, status.Errno()
	}
}
