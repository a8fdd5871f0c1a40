// Package appdata finds the directories in which a service keeps data, such as uploads or an embedded database. The
// cluster does not replicate files, so the administrator must declare each of these directories as shared or local.
//
// The search is a guess. It starts at the directories to which the running processes point (hints_linux.go), and looks
// for one file in each that the service seems to have written (walk_linux.go). It has the permissions of the service's
// user, reads no data, and stays out of network file systems, whose server may be down. It runs only on Linux.
package appdata

import (
	"context"
	"path"
	"slices"
	"strings"
	"time"
	"unicode"

	"hacluster/internal/base/fsutil"
)

// Service is a service whose data is searched.
type Service struct {
	User string // The configured user. It is empty if the service is started as root.
	PIDs []int
	// PIDFile is the PIDFile= of the unit, if any. It is no data, wherever it is.
	PIDFile string
}

// Directory is a directory with data. Its paths are short, and contain no control characters, quotes or operators of the
// shell. They can contain spaces.
type Directory struct {
	Path    string `json:"path"`              // Absolute, and without symbolic links.
	Example string `json:"example,omitempty"` // One of the files, relative to Path. It can be empty.
	// NetworkFS is the type of the network file system, such as "nfs4", or empty for a local disk. The service refers to
	// such a directory, but its content is unknown.
	NetworkFS string `json:"network_fs,omitempty"`
	// IsUnpacked means that the service reaches the directory through an unpacked WAR file. Tomcat deletes such files when
	// the WAR file changes, even behind a link or a mount.
	IsUnpacked bool `json:"is_unpacked,omitempty"`
}

// ExamplePath returns the absolute path of Example, or "".
func (d Directory) ExamplePath() string {
	if d.Example == "" {
		return ""
	}
	return path.Join(d.Path, d.Example)
}

// Result is the outcome of a search.
type Result struct {
	Directories  []Directory // Sorted by path. None of them contains another one.
	IsIncomplete bool        // The search has reached a limit, or has failed to inspect a process or directory.
}

const (
	maxDirectories = 10
	searchTime     = 3 * time.Second
	hangTimeout    = searchTime + 2*time.Second
)

// Search returns the directories in which running services keep data, apart from the declared directories and their
// contents. An empty directory holds no data. Search returns after 5 seconds even if a file system hangs.
func Search(ctx context.Context, services []Service, declared []string) Result {
	ctx, cancel := context.WithTimeout(ctx, hangTimeout)
	defer cancel()
	result, err := fsutil.RunGuarded(ctx, fsutil.NewHangGuard(), func() Result { return search(ctx, services, declared) })
	result.IsIncomplete = result.IsIncomplete || err != nil
	return result
}

// Covers reports whether a path is one of the directories or is beneath one. It does not access the file system.
func Covers(dirs []string, name string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return fsutil.IsBeneath(name, dir) })
}

// find returns the finding that contains a path, or nil.
func (r *Result) find(name string) *Directory {
	i := slices.IndexFunc(r.Directories, func(d Directory) bool { return fsutil.IsBeneath(name, d.Path) })
	if i < 0 {
		return nil
	}
	return &r.Directories[i]
}

// isSettled reports whether no file in a directory can change the result. A cache must not hide the uploads beside it.
func (r *Result) isSettled(dir string) bool {
	d := r.find(dir)
	return d != nil && (!d.isReplaceable() || d.withExample(dir+"/file").isReplaceable())
}

// withExample returns the finding with another example, given by its absolute path.
func (d Directory) withExample(file string) Directory {
	d.Example = strings.TrimPrefix(file, d.Path+"/")
	return d
}

// absorb makes a finding also stand for one that it contains. It keeps the example that is harder to replace.
func (d *Directory) absorb(inner Directory) {
	if d.isReplaceable() && !inner.isReplaceable() && inner.NetworkFS == "" {
		*d = d.withExample(path.Join(inner.Path, inner.Example))
		if inner.Example == "" {
			d.Example = ""
		}
	}
}

// add lists a directory in place of those that it contains.
func (r *Result) add(d Directory) {
	// The service chooses the names, and an administrator may paste them into a shell or into cluster.toml.
	for path.IsAbs(d.Path) && !isPlainPath(d.Path) {
		d.Path, d.Example = path.Dir(d.Path), ""
	}

	// One declaration must also cover tomorrow's directory.
	for datedDir.MatchString(path.Base(d.Path)) && path.Dir(d.Path) != "/" {
		if d.Example != "" {
			d.Example = path.Join(path.Base(d.Path), d.Example)
		}
		d.Path = path.Dir(d.Path)
	}

	if !isPlainPath(d.Example) {
		d.Example = ""
	}
	if !path.IsAbs(d.Path) || d.Path == "/" {
		return
	}
	if outer := r.find(d.Path); outer != nil {
		outer.absorb(d)
		return
	}

	r.Directories = slices.DeleteFunc(r.Directories, func(inner Directory) bool {
		isInside := fsutil.IsBeneath(inner.Path, d.Path)
		if isInside {
			d.absorb(inner)
		}
		return isInside
	})
	if len(r.Directories) == maxDirectories {
		r.IsIncomplete = true
		return
	}
	r.Directories = append(r.Directories, d)
	slices.SortFunc(r.Directories, func(a, b Directory) int { return strings.Compare(a.Path, b.Path) })
}

// isPlainPath reports whether a path is safe to print.
func isPlainPath(name string) bool {
	const maxBytes = 160
	return len(name) <= maxBytes && !strings.ContainsFunc(name, func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune("/._-+@#()~= ", r)
	})
}
