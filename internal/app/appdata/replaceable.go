package appdata

import (
	"path"
	"regexp"
	"slices"
	"strings"
)

var (
	// uploadDir matches the name of a directory that programs do not use for their own files.
	uploadDir = regexp.MustCompile(`(?i)^(.*[._-])?(uploads?|attachments?|userfiles)$`)
	// datedDir matches the name of a directory of which the service creates one after another.
	datedDir = regexp.MustCompile(`^(\D*[._-])?(19|20)\d\d([._-]?\d\d)+$|^\d+$`)

	// replaceableDir matches the name of a cache, a search index, or a directory for thumbnails or dumps.
	replaceableDir = regexp.MustCompile(`(?i)(caches?|index(es)?|indices|lucene|thumbs?|thumbnails?|dumps?)$`)
	// replaceableFile matches the files of Lucene, and dumps.
	replaceableFile = regexp.MustCompile(`^(segments_\w+|write\.lock|_[0-9a-z]+(_\w+)?\.[a-z]{2,3})$|\.(dump|dmp|sql)(\.(gz|bz2|xz|zst))?$`)
)

// PreventsMove reports whether a planned move would take users away from files that they may need.
func (d Directory) PreventsMove() bool { return d.NetworkFS == "" && !d.isReplaceable() }

// isReplaceable reports whether the example is evidently part of a cache, a search index, thumbnails or a dump. The innermost
// directory with a telling name decides. The names above Path say nothing, because one of them is that of the application.
func (d Directory) isReplaceable() bool {
	dirs := strings.Split(path.Join(path.Base(d.Path), path.Dir(d.Example)), "/")
	for _, name := range slices.Backward(dirs) {
		switch {
		case uploadDir.MatchString(name):
			return false
		case replaceableDir.MatchString(name):
			return true
		}
	}
	return replaceableFile.MatchString(path.Base(d.Example))
}
