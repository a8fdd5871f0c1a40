package drift

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

const maxHashedBytes = 1 << 30 // Larger files, which may be sparse, are compared by size only.

// These values take the place of a checksum.
const (
	absent     = ""        // The file does not exist. In an unpacked application, the file is as in the WAR file.
	unreadable = "denied"  // The service cannot read this file of its installation.
	removed    = "removed" // This file from a WAR file was removed from the unpacked application.
)

// fileDigest holds the checksums of a file, and the metadata that shows whether they are still current.
type fileDigest struct {
	stamp        fsutil.Stamp // It is zero if the file had just changed when it was read.
	changeTime   time.Time    // The ctime, which archives and copies cannot set. Zero if unavailable.
	changedAfter time.Time    // On Windows, when the file was last seen with another content.
	sum          string
	perNode      map[string]string
	files        servicefs.FS // The access by which the file was read.

	isPackaged       bool
	packageCheckedAt time.Time
}

// readText reads up to maxTextBytes+1 bytes of a file. private is true unless the file is known to be
// world-readable.
func readText(files servicefs.FS, name string) (text []byte, private bool, err error) {
	f, err := files.Open(name)
	if err != nil {
		return nil, true, err
	}
	defer f.Close()
	info, err := f.Stat() // Use the open file, because the service can replace the path at any time.
	if err != nil {
		return nil, true, err
	}
	text, err = io.ReadAll(io.LimitReader(f, maxTextBytes+1))
	return text, isWindows || !isWorldReadable(name, info), err // The mode means nothing on Windows.
}

// isWorldReadable reports whether all users can read the opened file and enter every directory above it.
func isWorldReadable(name string, opened fs.FileInfo) bool {
	const othersRead, othersExecute = 0o004, 0o001
	if opened.Mode().Perm()&othersRead == 0 {
		return false
	}
	path, err := filepath.EvalSymlinks(name)
	if err != nil {
		return false
	}
	if current, err := os.Lstat(path); err != nil || !os.SameFile(current, opened) {
		return false // The file was replaced after it was opened.
	}
	for path != filepath.Dir(path) {
		path = filepath.Dir(path)
		if dir, err := os.Lstat(path); err != nil || dir.Mode().Perm()&othersExecute == 0 {
			return false
		}
	}
	return true
}

// digestFile computes the digest of a file by a method that depends on its size.
func digestFile(ctx context.Context, files servicefs.FS, name string, info fs.FileInfo,
	differ []Selector) (d fileDigest, err error) {
	d = fileDigest{changeTime: fsutil.ChangeTime(info), files: files}
	if stamp := fsutil.StampOf(info); stamp.IsSettled(time.Now()) {
		d.stamp = stamp
	}
	switch {
	case info.Size() <= maxTextBytes:
		d.sum, d.perNode, err = hashSmallFile(files, name, differ)
	case info.Size() <= maxHashedBytes:
		d.sum, err = installation.Checksum(ctx, files, name)
	default:
		d.sum = fmt.Sprint("size ", info.Size())
	}
	return d, err
}

// hashSmallFile hashes the entries of a text file, or the bytes of a binary file. Entries selected by differ are
// left out of sum and returned in perNode.
func hashSmallFile(files servicefs.FS, name string, differ []Selector) (sum string, perNode map[string]string, err error) {
	text, _, err := readText(files, name)
	if err != nil {
		return "", nil, err
	}
	entries, isText := (&entryParser{checksumsOnly: true}).parse(name, text)
	if !isText {
		return checksum(text), nil, nil
	}
	sum, perNode = hashEntries(name, entries, differ)
	return sum, perNode, nil
}

func hashEntries(name string, entries []Entry, differ []Selector) (sum string, perNode map[string]string) {
	perNode = map[string]string{}
	var shared bytes.Buffer
	for _, e := range entries {
		if slices.ContainsFunc(differ, func(s Selector) bool { return s.matches(name, e.Key) }) {
			perNode[e.Key] = e.Sum
		} else {
			shared.WriteString(e.Key + "\x00" + e.Sum + "\n")
		}
	}
	return checksum(shared.Bytes()), perNode
}
