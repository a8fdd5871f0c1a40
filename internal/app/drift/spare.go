package drift

import (
	"maps"
	"path/filepath"
	"slices"
	"strings"

	"hacluster/internal/app/filetype"
	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/resources"
)

// isLeftover reports whether a file of an installation is not even listed. A member with the previous version of had would
// take a further omission for a removal, so markSpareFiles handles all other files.
func isLeftover(path string) bool {
	return installation.IsBackup(filepath.Base(path)) || filetype.Of(path).Is(filetype.Unlisted)
}

// maxSearchedSettings limits the files in which the name of a spare file is searched. The service can create any number.
const maxSearchedSettings = 64

// markSpareFiles sets File.IsSpare for the files of an installation that nothing reads.
func (r *reading) markSpareFiles(in installation.Installation) {
	// Apache has only the files that its configuration includes, also if that names a whole directory.
	if in.Kind == installation.Apache {
		return
	}

	var candidates, settings []string
	for _, key := range slices.Sorted(maps.Keys(r.Files)) {
		if parseKey(key).Resource != in.Resource {
			continue
		}
		path := r.path(key)
		exists := func(name string) bool {
			return r.Files[r.keyOf(in, filepath.Join(filepath.Dir(path), name))].Sum != absent
		}
		name := filepath.Base(path)
		isSpare := installation.IsTransient(name) || installation.IsSpareCopy(name, exists)
		switch {
		case !isSpare && !isConfiguration(path), findApplicationDir(in, path) != "":
		case isSpare && !isNamedPath(in, path):
			candidates = append(candidates, key)
		default:
			settings = append(settings, path)
		}
	}
	if len(candidates) == 0 || len(settings) > maxSearchedSettings {
		return
	}

	// Any attribute or option can name a file, so the text is searched.
	texts := slices.Collect(maps.Values(in.Env))
	texts = slices.AppendSeq(texts, maps.Values(in.Registry.Values))
	for _, path := range slices.Concat(settings, in.ConfigSources) {
		texts = append(texts, resources.ReadScript(in.Files, path))
	}
	text := fsutil.FoldPath(strings.Join(texts, "\n"))
	for _, key := range candidates {
		file := r.Files[key]
		file.IsSpare = !strings.Contains(text, fsutil.FoldPath(filepath.Base(r.path(key))))
		r.Files[key] = file
	}
}

// isNamedPath reports whether an installation names a file itself, rather than its directory.
func isNamedPath(in installation.Installation, path string) bool {
	return slices.ContainsFunc(slices.Concat(in.Paths, in.UnitFiles, in.ConfigSources), func(pattern string) bool {
		isMatch, _ := fsutil.MatchPath(pattern, path)
		return isMatch || fsutil.IsSamePath(pattern, path)
	})
}

// isSpare reports whether a file is spare on every member that has it.
func isSpare(mine, theirs File) bool {
	isUsed := func(f File) bool { return f.Sum != absent && !f.IsSpare }
	return (mine.IsSpare || theirs.IsSpare) && !isUsed(mine) && !isUsed(theirs)
}
