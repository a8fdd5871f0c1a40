package installation

import (
	"path/filepath"
	"strings"

	"hacluster/internal/base/servicefs"
)

// These are the limits beyond which version 2.2 ignores a configuration.
const (
	hostsOfVersion22       = 16
	appsOfVersion22        = 128 // For each host.
	pathsOfVersion22       = 256
	apacheFilesOfVersion22 = 2_000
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

// IsNew reports whether a file is an asset or one of NamedFiles, or NewPaths selects it or a directory above it. The file need
// not exist.
func (in Installation) IsNew(path string) bool {
	if _, isNamed := in.NamedFiles[path]; isNamed || in.isAsset(path) {
		return true
	}

	var patterns []string
	for marked := range in.NewPaths { // order-free: any match decides
		if servicefs.IsPattern(marked) || strings.Contains(marked, `\\`) { // A pattern escapes its backslashes.
			patterns = append(patterns, marked)
		}
	}
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if in.NewPaths[path] || matchesAny(patterns, path) {
			return true
		}
	}
	return false
}
