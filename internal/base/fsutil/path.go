package fsutil

import (
	"errors"
	"path"
	"path/filepath"
	"strings"
	"syscall"
)

// IsBeneath reports whether path is dir or is inside it. It compares only the names. Nothing is beneath an empty dir.
func IsBeneath(path, dir string) bool {
	rest, err := filepath.Rel(dir, path)
	return dir != "" && err == nil && filepath.IsLocal(rest)
}

// EvalLinks follows every link in a path, as far as the path exists. Use the result only to compare paths, and never open it.
func EvalLinks(path string) string {
	resolved, err := filepath.EvalSymlinks(path)
	switch parent := filepath.Dir(path); {
	case err == nil:
		return resolved
	case parent == path:
		return path
	default:
		return filepath.Join(EvalLinks(parent), filepath.Base(path))
	}
}

// ReplaceLinks is like EvalLinks for a caller that must not access some file systems. The path is absolute and has slashes.
// readLink returns the text of a link, or "" for any other file and for a file that must not be accessed.
func ReplaceLinks(name string, readLink func(string) (string, error)) (string, error) {
	const maxLinks = 16
	resolved, rest := "/", name
	for links := 0; rest != ""; {
		var element string
		element, rest, _ = strings.Cut(rest, "/")
		next := path.Join(resolved, element)
		target, err := readLink(next)
		switch {
		case err != nil:
			return "", err
		case target == "":
			resolved = next
			continue
		case links == maxLinks:
			return "", syscall.ELOOP
		case path.IsAbs(target):
			resolved = "/"
		}
		rest, links = target+"/"+rest, links+1
	}
	return resolved, nil
}

// ErrForeignLink means that another user may have redirected a path. It occurs only on Linux.
var ErrForeignLink = errors.New("the path contains a symbolic link that does not belong to root")
