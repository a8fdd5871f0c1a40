package drift

import (
	"context"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

const (
	maxFiles    = 10_000 // For each group.
	maxVisited  = 10 * maxFiles
	maxKeyBytes = 150 * maxFiles // The names of all files, which must fit into one message.
)

// fileSet selects the files of a table or of an installation.
type fileSet struct {
	Files
	// isAutomatic means that no administrator has chosen the paths. Leftovers are skipped, and an unreadable file is no error.
	isAutomatic bool
}

// tolerates reports whether the comparison continues after an error.
func (f fileSet) tolerates(err error) bool { return f.isAutomatic && servicefs.IsDenied(err) }

var errTooManyFiles = fmt.Errorf("more than %d files are selected for comparison. Select fewer files, or exclude some "+
	"with `exclude`", maxFiles)

// fileSystem returns the access to the files. On Windows, links must stay within the configured directories.
func (f Files) fileSystem(files servicefs.FS) servicefs.FS {
	var dirs []string
	for _, path := range f.Paths {
		for servicefs.IsPattern(path) && path != filepath.Dir(path) {
			path = filepath.Dir(path)
		}
		if info, err := os.Lstat(path); err != nil || info.Mode().IsRegular() {
			path = filepath.Dir(path)
		}
		dirs = append(dirs, path)
	}
	return files.Within(dirs...)
}

// list expands Paths and describes each file. A path that does not exist is included with a nil value, so that it can be
// reported. So is a pattern whose directory does not exist.
func (f fileSet) list(ctx context.Context, files servicefs.FS) (map[string]fs.FileInfo, error) {
	l := &fileLister{selection: f, files: files, found: map[string]fs.FileInfo{}}
	for _, path := range f.Paths {
		roots := []string{path}
		if servicefs.IsPattern(path) {
			matches, err := files.Glob(path)
			if err != nil && !f.tolerates(err) {
				return nil, fmt.Errorf("%s: %w", path, err)
			}
			roots = slices.DeleteFunc(matches, func(match string) bool { return f.isExcluded(match) })
			if dirs, err := files.Glob(filepath.Dir(path)); err == nil && len(dirs) == 0 {
				l.found[path] = nil
			}
		}

		for _, root := range roots {
			info, err := files.Stat(root)
			if servicefs.IsMissing(err) || f.tolerates(err) {
				l.found[root] = nil
				continue
			}
			if err != nil {
				return nil, err
			}
			if err := l.addTree(ctx, root, ".", info); err != nil {
				return nil, err
			}
		}
	}
	return l.found, nil
}

// fileLister collects files from several directory trees under a common limit.
type fileLister struct {
	selection fileSet
	files     servicefs.FS
	found     map[string]fs.FileInfo
	visited   int // Includes directories and excluded files.
}

// addTree adds the regular files at or below the entry relPath of root. It follows links only to files.
func (l *fileLister) addTree(ctx context.Context, root, relPath string, info fs.FileInfo) error {
	path := filepath.Join(root, relPath)
	l.visited++
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case len(l.found) > maxFiles, l.visited > maxVisited:
		return errTooManyFiles
	case relPath != "." && l.selection.isExcluded(path):
		return nil
	}

	var entries []fs.FileInfo
	var err error
	switch {
	case info.IsDir():
		entries, err = l.files.ReadDir(path)
	case info.Mode()&fs.ModeSymlink != 0:
		info, err = l.files.Stat(path)
	}
	// A link may be broken, or an entry may be removed during the walk.
	if servicefs.IsMissing(err) || l.selection.tolerates(err) {
		return nil
	}
	if err != nil {
		return err
	}

	if info.Mode().IsRegular() {
		l.found[path] = info
	}
	for _, e := range entries {
		if err := l.addTree(ctx, root, filepath.Join(relPath, e.Name()), e); err != nil {
			return err
		}
	}
	return nil
}

// automaticSet returns the selection for the paths of an installation. The exceptions of all tables apply.
func automaticSet(tables []Files, paths []string) fileSet {
	var selection fileSet
	for _, f := range tables {
		selection.Except = append(selection.Except, f.Except...)
		selection.Differ = append(selection.Differ, f.Differ...)
	}

	// A file that the configuration names is in use, even if its name looks like that of a backup.
	selection.Paths = slices.DeleteFunc(slices.Clone(paths), selection.isExcluded)
	selection.isAutomatic = true
	return selection
}

// isExcluded reports whether an Except pattern matches the path or its last elements.
func (f fileSet) isExcluded(path string) bool {
	if f.isAutomatic && isLeftover(path) {
		return true
	}
	for _, pattern := range f.Except {
		for rest, hasMore := path, true; hasMore; _, rest, hasMore = strings.Cut(rest, string(filepath.Separator)) {
			if isMatch, _ := fsutil.MatchPath(pattern, rest); isMatch {
				return true
			}
		}
	}
	return false
}

// WithoutData returns tables that also keep directories with data out of the automatic comparison. A table that names
// such a directory still compares it. The WAR files and settings of a Tomcat that is installed beneath it are also compared.
func WithoutData(tables []Files, dirs []string) []Files {
	if len(dirs) == 0 {
		return tables
	}
	return append(slices.Clone(tables), Files{Except: dirs})
}

// IsExcluded reports whether the key "exclude" of a table matches a file or directory.
func IsExcluded(tables []Files, path string) bool {
	return slices.ContainsFunc(tables, func(f Files) bool { return fileSet{Files: f}.isExcluded(path) })
}

// IsExcludedBelow is like IsExcluded, but also tests root and the directories between root and path.
func IsExcludedBelow(tables []Files, root, path string) bool {
	for ; fsutil.IsBeneath(path, root) && path != filepath.Dir(path); path = filepath.Dir(path) {
		if IsExcluded(tables, path) {
			return true
		}
	}
	return false
}

// isExcludedWithParents is IsExcludedBelow for the root of the path's drive.
func isExcludedWithParents(tables []Files, path string) bool {
	return IsExcludedBelow(tables, filepath.VolumeName(path)+string(filepath.Separator), path)
}

// Selects reports whether the paths of the table include a file, which need not exist.
func (f Files) Selects(path string) bool { return fileSet{Files: f}.selects(path) }

// selects reports whether list would return a file if it existed.
func (f fileSet) selects(path string) bool {
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		isExcluded := f.isExcluded(path)
		for _, root := range f.Paths {
			if fsutil.IsSamePath(filepath.Clean(root), path) {
				return true
			}
			if isMatch, _ := fsutil.MatchPath(filepath.Clean(root), path); isMatch && !isExcluded {
				return true
			}
		}
		if isExcluded {
			break
		}
	}
	return false
}

// isPartOf reports whether a file, which need not exist, belongs to an installation.
func isPartOf(in installation.Installation, path string) bool {
	return automaticSet(nil, in.Paths).selects(path) || in.IsUnitFile(path) || findApplicationDir(in, path) != ""
}

// findApplicationDir returns the directory of the application that contains a path, or "". The application may be new.
func findApplicationDir(in installation.Installation, path string) string {
	parent := filepath.Dir(path)
	for _, app := range in.Applications {
		if fsutil.IsBeneath(parent, app.Unpacked) {
			return app.Unpacked
		}
		if app.Form == installation.FormDirectory && fsutil.IsBeneath(parent, app.Source) {
			return app.Source
		}
	}
	for dir := parent; dir != filepath.Dir(dir); dir = filepath.Dir(dir) {
		if slices.ContainsFunc(in.AppBases, func(base installation.AppBase) bool { return base.Dir == filepath.Dir(dir) }) {
			return dir
		}
	}
	return ""
}
