package drift

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

const (
	maxFiles    = 10_000 // For each group.
	maxVisited  = 10 * maxFiles
	maxKeyBytes = 150 * maxFiles // The names of all files, which must fit into one message.
	// reservedFiles is what the installations may have beyond maxFiles, so that no table can displace them.
	reservedFiles = 1_000
	// maxOmittedBytes limits the paths that one listing omits one by one.
	maxOmittedBytes = 64 << 10
)

// These are the reasons of an Omission.
const (
	whyTooManyFiles = "too many files"
	whyForeignLink  = "a link that does not belong to root"
	whyDenied       = "the service cannot read it"
)

// explainLasting returns the reason of an Omission for an error that another attempt would not cure, or "".
func explainLasting(err error) string {
	switch {
	case errors.Is(err, servicefs.ErrTooManyEntries):
		return whyTooManyFiles
	case errors.Is(err, fsutil.ErrForeignLink):
		return whyForeignLink
	case servicefs.IsDenied(err):
		return whyDenied
	}
	return ""
}

// fileSet selects the files of a table or of an installation.
type fileSet struct {
	Files
	// isAutomatic means that no administrator has chosen the paths. Leftovers are skipped, and an unreadable file is no error.
	isAutomatic bool
}

// fileSystem returns the access to the files. On Windows, links must stay within the configured directories.
func (f Files) fileSystem(files servicefs.FS) servicefs.FS {
	var dirs []string
	for _, path := range f.Paths {
		path = trimPatterns(path)
		if info, err := os.Lstat(path); err != nil || info.Mode().IsRegular() {
			path = filepath.Dir(path)
		}
		dirs = append(dirs, path)
	}
	return files.Within(dirs...)
}

// A listing holds the files of a fileSet.
type listing struct {
	// files has a nil value for a path that does not exist, so that it can be reported. The same holds for a pattern whose
	// directory does not exist.
	files   map[string]fs.FileInfo
	omitted []Omission
	// matchedDirs lists the directories that a pattern matches or leads through, also if they have no matching file.
	matchedDirs []string
}

// list expands Paths and describes up to limit files. It follows links only to files. What cannot be listed for a lasting
// reason is omitted. visited counts the entries.
func (f fileSet) list(ctx context.Context, files servicefs.FS, limit int, visited *atomic.Int64) (listing, error) {
	l := listing{files: map[string]fs.FileInfo{}}
	type pending struct{ root, path string }
	var dirs []pending
	var fileBytes, omittedBytes, entryCount int

	// handle returns only the errors that end the listing. What the service cannot read is no part of its installation,
	// unless its configuration names that path.
	handle := func(at pending, err error) error {
		why := explainLasting(err)
		switch {
		case err == nil, servicefs.IsMissing(err), why == whyDenied && f.isAutomatic && at.path != at.root:
		case why == "":
			return err
		case omittedBytes < maxOmittedBytes:
			l.omitted, omittedBytes = append(l.omitted, Omission{at.path, why}), omittedBytes+len(at.path)
		case !slices.Contains(l.omitted, Omission{at.root, why}):
			l.omitted = append(l.omitted, Omission{at.root, why})
		}
		return nil
	}
	add := func(at pending, info fs.FileInfo) {
		if info.IsDir() {
			dirs = append(dirs, at)
		} else if info.Mode().IsRegular() {
			l.files[at.path], fileBytes = info, fileBytes+len(at.path)
		}
	}
	hasRoom := func(count, bytes int) bool {
		return len(l.files)+count <= limit && fileBytes+bytes <= limit*(maxKeyBytes/maxFiles)
	}

	for _, path := range f.Paths {
		roots := []string{path}
		if servicefs.IsPattern(path) {
			matches, err := files.Glob(path)
			roots = slices.DeleteFunc(matches, f.isExcluded)
			if err == nil && !hasRoom(len(roots), len(strings.Join(roots, ""))) {
				roots, err = nil, servicefs.ErrTooManyEntries
			}
			if err := handle(pending{trimPatterns(path), trimPatterns(path)}, err); err != nil {
				return l, fmt.Errorf("%s: %w", path, err)
			}
			if dirs, err := files.Glob(filepath.Dir(path)); err == nil && len(dirs) == 0 {
				l.files[path] = nil
			}
			for parent := filepath.Dir(path); parent != trimPatterns(parent); parent = filepath.Dir(parent) {
				matches, _ := files.Glob(parent) // The whole pattern has had the same error.
				l.matchedDirs = append(l.matchedDirs, matches...)
			}
		}
		for _, root := range roots {
			visited.Add(1)
			info, err := files.Stat(root)
			if err == nil {
				if info.IsDir() && root != path {
					l.matchedDirs = append(l.matchedDirs, root)
				}
				add(pending{root, root}, info)
				continue
			}
			if err := handle(pending{root, root}, err); err != nil {
				return l, err
			}
			l.files[root] = nil
		}
	}

	// The walk is breadth-first, so that one crowded tree does not use up the limit before the top of the others is read.
	for ; len(dirs) > 0; dirs = dirs[1:] {
		if ctx.Err() != nil {
			return l, ctx.Err()
		}
		dir := dirs[0]
		visited.Add(1)
		var entries []fs.FileInfo
		err := error(servicefs.ErrTooManyEntries)
		if entryCount <= maxVisited {
			entries, err = files.ReadDir(dir.path)
		}
		entryCount += len(entries)
		entries = slices.DeleteFunc(entries, func(e fs.FileInfo) bool { return f.isExcluded(filepath.Join(dir.path, e.Name())) })
		bytes := 0
		for _, e := range entries {
			bytes += len(dir.path) + len(e.Name())
		}
		if err == nil && !hasRoom(len(entries), bytes) {
			entries, err = nil, servicefs.ErrTooManyEntries
		}
		if err := handle(dir, err); err != nil {
			return l, err
		}

		for _, info := range entries {
			at := pending{dir.root, filepath.Join(dir.path, info.Name())}
			if info.Mode()&fs.ModeSymlink == 0 {
				add(at, info)
				continue
			}
			visited.Add(1)
			target, err := files.Stat(at.path)
			if err == nil && !target.IsDir() {
				add(at, target)
			}
			if err := handle(at, err); err != nil {
				return l, err
			}
		}
	}
	return l, nil
}

// trimPatterns returns the part of a path before its first wildcard.
func trimPatterns(path string) string {
	for servicefs.IsPattern(path) && path != filepath.Dir(path) {
		path = filepath.Dir(path)
	}
	return path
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
	_, isNamed := in.NamedFiles[path]
	return isNamed || automaticSet(nil, in.Paths).selects(path) || in.IsUnitFile(path) || findApplicationDir(in, path) != ""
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
