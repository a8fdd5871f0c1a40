package fsutil

import (
	"path/filepath"
	"runtime"
	"slices"
	"strings"
)

// FoldPath returns the form in which paths and patterns are compared. Windows ignores the case and accepts both slashes.
func FoldPath(path string) string {
	if runtime.GOOS == "windows" {
		return strings.ToLower(filepath.FromSlash(path))
	}
	return path
}

// IsSamePath reports whether two clean paths are spellings of the same name. It does not resolve links.
func IsSamePath(a, b string) bool { return FoldPath(a) == FoldPath(b) }

// ContainsPath reports whether a list has any spelling of a path.
func ContainsPath(list []string, path string) bool {
	return slices.ContainsFunc(list, func(other string) bool { return IsSamePath(other, path) })
}

// MatchPath is like filepath.Match, but accepts any spelling of the path.
func MatchPath(pattern, path string) (bool, error) {
	return filepath.Match(FoldPath(pattern), FoldPath(path))
}
