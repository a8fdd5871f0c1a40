package appdata

import (
	"errors"
	"io"
	"os"
	"path"

	"hacluster/internal/base/servicefs"
)

// recheck returns the earlier findings that may still be valid. The services need not run. wasSearched means that they
// do, and that a search has just been completed.
func recheck(services []Service, declared []string, previous []Directory, wasSearched bool) (kept []Directory) {
	if len(previous) == 0 {
		return nil
	}
	mounts, err := readMounts(os.Getpid())
	if err != nil {
		return previous
	}
	var users []servicefs.User
	for _, s := range services {
		users = append(users, servicefs.User{Name: s.User})
	}
	v := view{files: servicefs.ForConfiguredPaths(users...), mounts: mounts}

	declared = withPIDFiles(declared, services)
	declared = append(v.resolveAll(declared...), declared...)
	for _, dir := range previous {
		if !Covers(declared, dir.Path) && v.mayHoldData(dir, declared, wasSearched) {
			kept = append(kept, dir)
		}
	}
	return kept
}

// mayHoldData returns false only if there is evidence that an earlier finding is obsolete.
func (v view) mayHoldData(dir Directory, declared []string, wasSearched bool) bool {
	resolved, err := v.resolve(dir.Path)
	switch {
	case err != nil:
		return !servicefs.IsMissing(err)
	case Covers(declared, resolved):
		return false // The directory has been replaced with a link to a share.
	case dir.NetworkFS != "", v.mounts.find(resolved).networkFS != "":
		return !wasSearched
	}

	// The search overlooks some files that are older than the process, so it alone is no evidence.
	if dir.Example != "" {
		example, err := v.resolve(path.Join(resolved, dir.Example))
		if !servicefs.IsMissing(err) {
			return err != nil || !Covers(declared, example)
		}
	}
	if wasSearched {
		return false
	}

	// A database may have removed just that file when it stopped.
	listing, err := v.files.OpenDir(resolved)
	if err == nil {
		defer listing.Close()
		_, err = listing.Readdirnames(1)
	}
	return !errors.Is(err, io.EOF)
}
