package installation

import "hacluster/internal/base/fsutil"

// A KnownArchive is what the cache of checksums holds about the WAR or jar of an application. It spares another process reading
// the files again. The zero value knows nothing.
type KnownArchive struct {
	Stamp   fsutil.Stamp // of the archive. The other fields hold only while the archive has this stamp.
	SHA256  string
	Checked []uint64 // as in cachedResult
}

// FindKnownArchive returns what this process has already read of an application. It reads no file, and does not block.
func FindKnownArchive(app Application) (known KnownArchive, found bool) {
	checksums.mu.Lock()
	defer checksums.mu.Unlock()
	archive := checksums.paths[app.Source]
	if archive == nil || archive.SHA256 == "" {
		return known, false
	}

	known = KnownArchive{Stamp: archive.Stamp, SHA256: archive.SHA256}
	if unpacked := checksums.paths[app.Unpacked]; unpacked != nil && unpacked.Stamp == known.Stamp {
		known.Checked = unpacked.Checked
	}
	return known, true
}

// IsUnedited reports whether an unpacked file with this stamp is known to match its entry. position is the index of that entry
// in the result of ListEntries.
func (k KnownArchive) IsUnedited(position int, file fsutil.Stamp) bool {
	return position < len(k.Checked) && k.Checked[position] == checkMark(file, true)
}
