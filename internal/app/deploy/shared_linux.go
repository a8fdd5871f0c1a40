package deploy

import (
	"os"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
)

// sharedDataRemedy is the advice for a share inside an application. Tomcat's ExpandWar follows links and enters mount
// points when it removes an unpacked directory.
const sharedDataRemedy = "remove the link or the mount on every member, and let the application use a directory outside its own. " +
	"Do not copy the WAR file manually before that, because Tomcat would delete all files on the share. " +
	`See "Your application's files" in the manual`

// checkKeepsSharedData refuses an item that removes a shared directory or a link to one. Without the link, the application
// would store its next files on the local disk. The check only compares paths, because the file server may not respond.
func (f manifestItem) checkKeepsSharedData(shared []string) error {
	if len(shared) == 0 {
		return nil
	}
	for _, removed := range f.entries()[1:] {
		for _, dir := range shared {
			if fsutil.IsBeneath(dir, removed.Path) || fsutil.IsBeneath(dir, removed.Alias) {
				return refuse(sharedDataRemedy, "the shared directory %s is inside %s, which would be replaced", dir, removed.Path)
			}
		}

		err := walkFiles(removed.Path, func(parent, file *handle, name string) error {
			if !file.is(unix.S_IFLNK) {
				return nil
			}
			link := filepath.Join(removed.Path, name)
			target, err := os.Readlink(parent.join(filepath.Base(link)))
			if err != nil {
				return ignoreMissing(err)
			}
			if !filepath.IsAbs(target) {
				target = filepath.Join(filepath.Dir(link), target)
			}
			target = filepath.Clean(target)
			if i := slices.IndexFunc(shared, func(dir string) bool { return fsutil.IsBeneath(target, dir) || fsutil.IsBeneath(dir, target) }); i >= 0 {
				return refuse(sharedDataRemedy, "%q is a link to the shared directory %s, and would be removed", link, shared[i])
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// checkSyncKeepsSharedData refuses a sync that changes a file on a share, where the source has the same file, or that
// unpacks one of the archives over a share.
func checkSyncKeepsSharedData(changed, archives manifest, shared []string) error {
	for _, f := range changed.Files {
		if i := slices.IndexFunc(shared, func(dir string) bool { return fsutil.IsBeneath(f.Path, dir) }); i >= 0 {
			return refuse("check that every member mounts the share, and that no link in an application leads there",
				"%s is in the shared directory %s, which a sync does not change", f.Path, shared[i])
		}
	}
	for _, f := range archives.Files {
		if findUnpackState(f.Path, f.Directory.Path) != installation.Stale {
			continue
		}
		if _, err := f.Directory.inspect(); err != nil {
			return err
		}
		if err := f.checkKeepsSharedData(shared); err != nil {
			return err
		}
	}
	return nil
}
