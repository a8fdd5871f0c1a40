package drift

import (
	"context"
	"slices"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
)

// These are the reasons for which one of Installation.NamedFiles is not compared.
const (
	whyMayBeOutput = "the service can write to it, so it may be data"
	whyAmongData   = "it is in a directory with data"
)

// addNamedFiles adds the single files that a service is told to read, as in a -D option.
func (r *reader) addNamedFiles(ctx context.Context, out *reading, in installation.Installation) error {
	for _, f := range in.InspectNamedFiles() {
		key := out.keyOf(in, f.Path)
		if _, isCompared := out.Files[key]; isCompared {
			continue
		}

		// Another member may see the file differently, and must not conclude that this member lacks it.
		isInData := func(dir string) bool { return fsutil.IsBeneath(f.Path, dir) || fsutil.IsBeneath(f.Target, dir) }
		isData := slices.ContainsFunc(r.foundData, isInData)
		switch {
		case isExcludedWithParents(out.tables, f.Path), isExcludedWithParents(out.tables, f.Target):
			if f.Info != nil {
				out.Skipped[key] = true
			}
			continue
		case f.Info == nil:
			out.omit(key, whyDenied)
			continue
		case f.IsOfSystem, isData && !f.IsSetting:
			out.Skipped[key] = true
			continue
		case isData:
			out.omit(key, whyAmongData)
			continue
		case f.MayBeOutput:
			out.omit(key, whyMayBeOutput)
			continue
		}

		file, err := r.describeInstalled(ctx, out, in, key, f.Info)
		if err != nil {
			return err
		}
		if file.Sum == unreadable {
			out.noteOmission(f.Path, whyDenied)
		}
		if file.Sum != absent {
			file.IsTLS = f.IsKey
			out.Files[key] = file
		}
	}
	return nil
}

// findNamedFile returns the entry of Installation.NamedFiles for a key.
func (r *reading) findNamedFile(key string) (file installation.NamedFile, isNamed bool) {
	for _, in := range r.installations {
		if in.Resource == parseKey(key).Resource {
			file, isNamed = in.NamedFiles[r.path(key)]
		}
	}
	return file, isNamed
}

// mayHaveAnySecret reports whether nothing of a file's content may be shown. An option can name a file that is only a password.
func (r *reading) mayHaveAnySecret(key string) bool {
	_, isNamed := r.findNamedFile(key)
	return isNamed || slices.ContainsFunc(r.installations, func(in installation.Installation) bool { return in.HasPasswords(r.path(key)) })
}

// isInNodeDirectory reports whether the path of a file that an option names, on this member or only on the other one, contains the
// name of a node.
func (c *comparison) isInNodeDirectory(key string) bool {
	if !c.perNode.MatchString(parseKey(key).Name) {
		return false
	}
	_, isNamed := c.here.findNamedFile(key)
	return isNamed || !slices.ContainsFunc(c.here.installations, func(in installation.Installation) bool { return isPartOf(in, c.here.path(key)) })
}
