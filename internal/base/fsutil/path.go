package fsutil

import (
	"errors"
	"path/filepath"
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

// ErrForeignLink means that another user may have redirected a path. It occurs only on Linux.
var ErrForeignLink = errors.New("the path contains a symbolic link that does not belong to root")
