package fsutil

import "path/filepath"

// IsBeneath reports whether path is dir or is inside it. It compares only the names. Nothing is beneath an empty dir.
func IsBeneath(path, dir string) bool {
	rest, err := filepath.Rel(dir, path)
	return dir != "" && err == nil && filepath.IsLocal(rest)
}
