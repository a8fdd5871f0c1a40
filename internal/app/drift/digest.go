package drift

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"io/fs"
	"regexp"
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
	sharedSum    string // Like sum, without the values that identify a Tomcat. It is empty if the file has none.
	perNode      map[string]string
	files        servicefs.FS // The access by which the file was read.

	isPackaged       bool
	packageCheckedAt time.Time
}

// readText reads up to maxTextBytes+1 bytes of a file, and says who else can read them.
func readText(files servicefs.FS, name string) (text []byte, audience servicefs.Audience, err error) {
	f, err := files.Open(name)
	if err != nil {
		return nil, audience, err
	}
	defer f.Close()
	text, err = io.ReadAll(io.LimitReader(f, maxTextBytes+1))
	return text, servicefs.FindAudience(f), err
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
		err = d.hashSmallFile(name, differ)
	case info.Size() <= maxHashedBytes:
		d.sum, err = installation.Checksum(ctx, files, name)
	default:
		d.sum = fmt.Sprint("size ", info.Size())
	}
	return d, err
}

// hashSmallFile hashes the entries of a text file, or the bytes of a binary file. Entries selected by differ are
// left out of sum and stored in perNode.
func (d *fileDigest) hashSmallFile(name string, differ []Selector) error {
	text, err := d.files.ReadFile(name, maxTextBytes+1)
	if err != nil {
		return err
	}
	entries, isText := (&entryParser{checksumsOnly: true}).parse(name, text)
	if !isText {
		d.sum = checksum(text)
		return nil
	}
	d.sum, d.perNode = hashEntries(name, entries, differ)

	if isConfiguration(name) && mentionsRoute.Match(text) {
		entries, _ = (&entryParser{checksumsOnly: true, perNode: routePattern}).parse(name, text)
		for i := range entries {
			entries[i].Sum = entries[i].NeutralSum
		}
		d.sharedSum, _ = hashEntries(name, entries, differ)
	}
	return nil
}

var (
	mentionsRoute = regexp.MustCompile(`(?i)jvm[._]?route|uniqueId`)
	routePattern  = perNodePattern(nil)
)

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
