package deploy

import (
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/drift"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
)

// unpack creates the directory that Tomcat would create for a WAR file. No other user may have access to either path.
func unpack(war, dir string, owner account, mode fs.FileMode) error {
	file, err := os.Open(war)
	if err != nil {
		return err
	}
	defer file.Close()
	info, err := file.Stat()
	if err != nil {
		return err
	}
	archive, err := openWAR(file, info.Size())
	if err != nil {
		return err
	}

	// Like Tomcat, this creates no links, and lets the last of two entries with the same name win.
	write := func(name string, content io.Reader, modified time.Time) error {
		path := filepath.Join(dir, name)
		if err := errors.Join(os.MkdirAll(filepath.Dir(path), 0o755), ignoreMissing(os.Remove(path))); err != nil {
			return err
		}
		return errors.Join(writeContent(content, path), os.Chtimes(path, time.Time{}, modified))
	}
	for _, entry := range archive.File {
		if strings.HasSuffix(entry.Name, "/") {
			if err := os.MkdirAll(filepath.Join(dir, entry.Name), 0o755); err != nil {
				return err
			}
			continue
		}

		// Java reads a time without a zone as local time.
		t := entry.Modified
		if t.Location() == time.UTC {
			t = time.Date(t.Year(), t.Month(), t.Day(), t.Hour(), t.Minute(), t.Second(), 0, time.Local)
		}
		content, err := entry.Open()
		if err != nil {
			return err
		}
		if err := errors.Join(write(entry.Name, content, t), content.Close()); err != nil {
			return err
		}
	}
	if err := write(installation.WARTracker, strings.NewReader(""), info.ModTime()); err != nil {
		return err
	}
	return setOwner(dir, owner.UID, owner.GID, mode)
}

// setOwner gives a tree to a user. mode is for the directories. No other user may have access to the path.
func setOwner(root string, uid, gid int, mode fs.FileMode) error {
	return filepath.WalkDir(root, func(path string, entry fs.DirEntry, err error) error {
		switch {
		case err != nil:
			return err
		case entry.IsDir():
			err = os.Chmod(path, mode)
		default:
			err = os.Chmod(path, mode&0o666)
		}
		return errors.Join(err, os.Lchown(path, uid, gid))
	})
}

// openEntry returns a file, directory or link. Links above it are followed only if root controls them.
func openEntry(path string) (*handle, error) {
	dir, err := openDir(filepath.Dir(path))
	if err != nil {
		return nil, err
	}
	defer dir.close()
	return dir.open(filepath.Base(path))
}

// statEntry is like openEntry, but only describes the entry.
func statEntry(path string) (info unix.Stat_t, exists bool) {
	h, err := openEntry(path)
	if err != nil {
		return info, false
	}
	defer h.close()
	return h.Stat_t, true
}

// read opens a regular file.
func (h *handle) read() (*os.File, error) {
	if !h.is(unix.S_IFREG) || h.Size > MaxFileBytes {
		return nil, errors.New("not a regular file of a supported size")
	}
	return os.OpenFile(h.path(), os.O_RDONLY|unix.O_NONBLOCK, 0) // A file lease would block the call.
}

func findUnpackState(war, dir string) installation.UnpackState {
	return installation.FindUnpackState(war, dir, func(path string) (time.Time, bool) {
		info, exists := statEntry(path)
		return time.Unix(info.Mtim.Unix()), exists
	})
}

// archiveIndex holds the files of an archive by their paths.
type archiveIndex map[string]*indexEntry

type indexEntry struct {
	installation.ArchiveEntry
	position int // in the result of installation.ListEntries
}

// readIndex lists the files of a WAR file. The index of a missing or damaged file is empty.
func readIndex(war *handle, err error) archiveIndex {
	if err != nil {
		return nil
	}
	defer war.close()
	file, err := war.read()
	if err != nil {
		return nil
	}
	defer file.Close()
	archive, err := openWAR(file, war.Size)
	if err != nil {
		return nil
	}

	index := archiveIndex{}
	for i, entry := range installation.ListEntries(archive) {
		index[entry.Name] = &indexEntry{entry, i}
	}
	return index
}

// openStored returns an entry of a directory that no other user can change.
func openStored(path string) (*handle, error) {
	return newHandle(fsutil.OpenAt(unix.AT_FDCWD, path, unix.O_PATH|unix.O_NOFOLLOW))
}

// has reports whether the archive contains a file with this name and content.
func (index archiveIndex) has(name string, file *handle) bool {
	entry := index[name]
	if entry == nil || entry.Size != file.Size {
		return false
	}
	content, err := file.read()
	if err != nil {
		return false
	}
	defer content.Close()
	sum := crc32.NewIEEE()
	_, err = io.CopyN(sum, content, file.Size)
	return err == nil && entry.Matches(file.Size, sum.Sum32())
}

// A fileVisitor gets a file or link, its directory, and its path relative to the root of the walk.
type fileVisitor func(dir, file *handle, name string) error

// walkFiles visits the files and links at and beneath a path, which need not exist. It follows no link.
func walkFiles(root string, visit fileVisitor) error {
	parent, err := openDir(filepath.Dir(root))
	if err != nil {
		return ignoreMissing(err)
	}
	defer parent.close()

	var walk func(dir *handle, base, name string, depth int) error
	walk = func(dir *handle, base, name string, depth int) error {
		file, err := dir.open(base)
		if err != nil {
			return ignoreMissing(err)
		}
		defer file.close()
		if file.is(unix.S_IFREG) || file.is(unix.S_IFLNK) {
			return visit(dir, file, name)
		}
		return forEachChild(file, depth, func(child string) error { return walk(file, child, filepath.Join(name, child), depth+1) })
	}
	return walk(parent, filepath.Base(root), ".", 0)
}

// archiveOf returns the WAR file from which a directory of the item may have been unpacked.
func (f manifestItem) archiveOf(dir entry) string {
	if dir.Path == f.Directory.Path {
		return f.Path
	}
	return dir.Path + ".war"
}

// findKnown returns the known checksums of the installed archive, or the zero value if the archive has changed since. They are
// not used if the upload is that same archive, because an administrator may repeat a deployment to repair damaged files.
func (f manifestItem) findKnown(t Target) installation.KnownArchive {
	archive, err := openEntry(f.Path)
	if err != nil {
		return installation.KnownArchive{}
	}
	defer archive.close()
	for _, known := range t.Known {
		if known.Stamp == archive.stamp() && known.SHA256 != f.SHA256 {
			return known
		}
	}
	return installation.KnownArchive{}
}

// findLosses adds the files to a Detail that exist only in the directories that the item removes. uploaded is the index of
// the new WAR file. It returns the files from the installed WAR file that were edited or removed.
func (f manifestItem) findLosses(detail *Detail, uploaded archiveIndex, job Job) (edited []string, err error) {
	known := f.findKnown(job.Target)
	for _, dir := range f.entries()[1:] {
		if !isDir(dir.Path) {
			continue
		}
		installed, state := readIndex(openEntry(f.archiveOf(dir))), findUnpackState(f.archiveOf(dir), dir.Path)
		isUnedited := func(name string, file *handle) bool {
			entry := installed[name]
			isKnown := entry != nil && f.archiveOf(dir) == f.Path && known.IsUnedited(entry.position, file.stamp())
			return isKnown || installed.has(name, file)
		}
		isIgnored := func(name string) bool {
			return installation.IsTransient(name) || drift.IsExcludedBelow(job.Target.Compared, dir.Alias, filepath.Join(dir.Alias, name))
		}

		err := walkFiles(dir.Path, func(_, file *handle, name string) error {
			defer delete(installed, name)
			if name == installation.WARTracker || isUnedited(name, file) {
				return nil
			}
			detail.KeepsFiles = true
			if isIgnored(name) {
				return nil
			}
			if installed[name] != nil {
				edited = append(edited, name)
			}

			// Without the archive that a directory came from, an edit looks like the version that is being replaced.
			isProgram := uploaded[name] != nil || installation.IsProgramFile(name)
			isOldVersion := state == installation.Untracked && isProgram

			// Whoever runs a sync has not chosen the application that it replaces, and may not know that a member has its own.
			if job.Sync != nil && !slices.Contains(welcomePageFiles, name) {
				isOldVersion = false
			}
			switch {
			case state == installation.Stale, isOldVersion, uploaded.has(name, file):
			case len(detail.Lost) < maxNamedFiles:
				detail.Lost = append(detail.Lost, filepath.Join(dir.Path, name))
			default:
				detail.MoreLost++
			}
			return nil
		})
		if err != nil {
			return nil, fmt.Errorf("checking %s: %w", dir.Path, err)
		}
		for name := range installed { // order-free: the result is a set
			if !isIgnored(name) {
				edited = append(edited, name)
			}
		}
	}
	return edited, nil
}

// welcomePageFiles lists what Debian's package puts in webapps/ROOT. A plan does not report them as lost.
var welcomePageFiles = []string{"index.html", "META-INF/context.xml"}
