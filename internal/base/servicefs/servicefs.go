// Package servicefs opens the files of a service without lending it the privileges of this process.
//
// The rule is that a path that a service's user can influence is opened with that user's IDs, by a helper process. If
// there is no such user, as for a service that runs as root, this process opens the path and follows only links that
// belong to root. On Windows, no path may leave the service's directories, and no link is followed. See DESIGN.md.
package servicefs

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"hacluster/internal/base/fsutil"
)

// User is the account that an administrator has configured for a service.
type User struct {
	Name   string   // A name or a numeric ID. It is empty if the service is started as root.
	Groups []string // The groups that the service has in addition to those of the account.
}

// IsRoot reports whether the service is started as root.
func (u User) IsRoot() bool { return u.Name == "" || u.Name == "root" || u.Name == "0" }

// FS opens the files of a service. The zero FS is for configured paths whose service is unknown. Calls can block on a
// hung file system, but not on a pipe, a device or a stopped helper.
type FS struct {
	identity
	dirs []string
}

// Within returns an FS that knows the service's directories. On Windows they are the boundary for all paths.
// Without them, the boundary is the directory that contains the file.
func (f FS) Within(dirs ...string) FS {
	f.dirs = dirs
	return f
}

// An Audience says who can read a file.
type Audience int

const (
	SomeAccounts Audience = iota // It is also the result if nothing is known.
	OnlyRoot
	Everyone
)

// ErrOutside means that a path is not in one of the directories that were passed to Within.
var ErrOutside = errors.New("the path is outside the directories of the service")

// ErrExited means that the process whose view of the file system an FS has is gone.
var ErrExited = errors.New("the process has exited")

// ErrNeedsSelftest means that nothing is written or removed, because this Windows machine is not known to refuse links.
var ErrNeedsSelftest = errors.New("the link check of `had selftest` has not passed on the node")

var errNotRegular = errors.New("not a regular file")

// locate returns the service's directory that contains name, and the rest of the path.
func (f FS) locate(name string) (dir, rest string, err error) {
	for _, dir := range f.dirs {
		if rest, err := filepath.Rel(dir, name); err == nil && filepath.IsLocal(rest) {
			return dir, rest, nil
		}
	}
	return "", "", &fs.PathError{Op: "open", Path: name, Err: ErrOutside}
}

// CheckInclude returns an error if a file of the service must not include the named file. Where no user's permissions
// limit the access, the service's directories do, because another user may have written the including file.
func (f FS) CheckInclude(name string) error {
	if f.isUnprivileged() {
		return nil
	}
	_, _, err := f.locate(name)
	return err
}

// ReadFile returns the first limit bytes of a regular file.
func (f FS) ReadFile(name string, limit int64) ([]byte, error) {
	file, err := f.Open(name)
	if err != nil {
		return nil, err
	}
	defer file.Close()
	return io.ReadAll(io.LimitReader(file, limit))
}

// maxEntries limits the memory that a directory or a pattern can take.
const maxEntries = 100_000

// ErrTooManyEntries means that a directory or a pattern has too many files to list.
var ErrTooManyEntries = fmt.Errorf("more than %d files", maxEntries)

// readEntries describes the entries of an open directory without following links, sorted by name.
func readEntries(dir *os.File) ([]fs.FileInfo, error) {
	entries, err := dir.Readdir(maxEntries + 1)
	if err != nil && !errors.Is(err, io.EOF) {
		return nil, err
	}
	if len(entries) > maxEntries {
		return nil, &fs.PathError{Op: "list", Path: dir.Name(), Err: ErrTooManyEntries}
	}
	slices.SortFunc(entries, func(a, b fs.FileInfo) int { return strings.Compare(a.Name(), b.Name()) })
	return entries, nil
}

// IsMissing reports whether an error means that a path leads to no file.
func IsMissing(err error) bool {
	return errors.Is(err, fs.ErrNotExist) || errors.Is(err, syscall.ENOTDIR) || errors.Is(err, syscall.ELOOP)
}

// IsPattern reports whether a path has wildcards.
func IsPattern(path string) bool { return strings.ContainsAny(path, "*?[") }

// Glob is like filepath.Glob, but fails if a directory exists and cannot be read.
func (f FS) Glob(pattern string) (matches []string, err error) {
	pattern = filepath.Clean(pattern)
	parent := filepath.Dir(pattern)
	if !IsPattern(pattern) || parent == pattern {
		_, err := f.Stat(pattern)
		switch {
		case IsMissing(err):
			return nil, nil
		case err != nil:
			return nil, err
		}
		return []string{pattern}, nil
	}

	dirs, err := f.Glob(parent)
	if err != nil {
		return nil, err
	}
	for _, dir := range dirs {
		entries, err := f.ReadDir(dir)
		if err != nil && !IsMissing(err) {
			return nil, err
		}
		for _, e := range entries {
			isMatch, err := fsutil.MatchPath(filepath.Base(pattern), e.Name())
			if err != nil {
				return nil, err
			}
			if isMatch {
				matches = append(matches, filepath.Join(dir, e.Name()))
			}
		}
		if len(matches) > maxEntries {
			return nil, ErrTooManyEntries
		}
	}
	return matches, nil
}
