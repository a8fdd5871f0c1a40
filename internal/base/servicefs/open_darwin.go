package servicefs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
)

// identity is empty, because only Linux has the helper process.
type identity struct{}

func (identity) isUnprivileged() bool { return false }

// ForConfiguredPaths returns the zero FS.
func ForConfiguredPaths(...User) FS { return FS{} }

// IsDenied reports whether an error means that permissions or the rule of this package forbid the access.
func IsDenied(err error) bool { return errors.Is(err, fs.ErrPermission) || errors.Is(err, ErrOutside) }

// openRoot opens the directory that name must not leave, and returns the rest of the path.
func (f FS) openRoot(name string) (root *os.Root, rest string, err error) {
	if len(f.dirs) == 0 {
		f.dirs = []string{filepath.Dir(name)}
	}
	dir, rest, err := f.locate(name)
	if err != nil {
		return nil, "", err
	}
	root, err = os.OpenRoot(dir)
	return root, rest, err
}

// Open opens a regular file for reading.
func (f FS) Open(name string) (file *os.File, err error) {
	root, rest, err := f.openRoot(name)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	if file, err = root.Open(rest); err != nil {
		return nil, err
	}
	if info, err := file.Stat(); err != nil || !info.Mode().IsRegular() {
		file.Close()
		return nil, &fs.PathError{Op: "open", Path: name, Err: errNotRegular}
	}
	return file, nil
}

// Stat describes a file, or the target of a link.
func (f FS) Stat(name string) (fs.FileInfo, error) {
	root, rest, err := f.openRoot(name)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	return root.Stat(rest)
}

// ReadDir describes the entries of a directory without following links, sorted by name.
func (f FS) ReadDir(name string) ([]fs.FileInfo, error) {
	root, rest, err := f.openRoot(name)
	if err != nil {
		return nil, err
	}
	defer root.Close()
	if info, err := root.Stat(rest); err == nil && !info.IsDir() {
		return nil, &fs.PathError{Op: "list", Path: name, Err: syscall.ENOTDIR}
	}
	dir, err := root.Open(rest)
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	return readEntries(dir)
}
