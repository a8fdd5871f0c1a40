package installation

import (
	"path/filepath"

	"hacluster/internal/base/fsutil"
)

// markNew adds files, directories or patterns to NewPaths.
func (in *Installation) markNew(paths ...string) {
	for _, path := range paths {
		if path == "" {
			continue
		}
		if in.NewPaths == nil {
			in.NewPaths = map[string]bool{}
		}
		in.NewPaths[path] = true
	}
}

// IsNew reports whether NewPaths selects a file or a directory above it. The file need not exist.
func (in Installation) IsNew(path string) bool {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if in.NewPaths[path] {
			return true
		}
		for pattern := range in.NewPaths { // order-free: any match decides
			if isMatch, _ := fsutil.MatchPath(pattern, path); isMatch {
				return true
			}
		}
	}
	return false
}
