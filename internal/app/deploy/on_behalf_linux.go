package deploy

import (
	"errors"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// welcomePageFiles lists what Debian's package puts in webapps/ROOT.
var welcomePageFiles = []string{"index.html", "META-INF/context.xml"}

// isInWelcomePage reports whether a path is at or beneath the webapps/ROOT that Debian's package has created for root. Each
// update of the package gives that directory to the service's user, so root may change it for that user.
//
// The name proves nothing, because the user can give it to any directory in webapps.
func (t Target) isInWelcomePage(path string) bool {
	webapps, user := filepath.Join(t.Base, "webapps"), t.account()
	if t.Base == "" || user == nil || !fsutil.IsBeneath(path, webapps+"/ROOT") {
		return false
	}
	dir, err := openDir(t.followPinned(webapps))
	if err != nil {
		return false
	}
	defer dir.close()
	return user.canReplace(dir) && user.checkWelcomePage(dir, "ROOT", ".", 0) == nil
}

// checkWelcomePage verifies that an entry holds only public directories of root, the files of the package, and files of the
// account. An earlier sync may have brought the latter, and may have edited the page. name starts at webapps/ROOT.
func (a *account) checkWelcomePage(dir *handle, base, name string, depth int) error {
	file, err := dir.open(base)
	if err != nil {
		return err
	}
	defer file.close()

	isPublicDir := file.is(unix.S_IFDIR) && servicefs.IsRoot(int(file.Uid)) && file.Mode&0o005 == 0o005
	isPackaged := file.is(unix.S_IFREG) && file.Mode&0o111 == 0 && slices.Contains(welcomePageFiles, name)
	isOwn := file.is(unix.S_IFREG) && int(file.Uid) == a.UID
	if isExpected := isPublicDir || isPackaged || isOwn; !isExpected || file.isMountedIn(dir) {
		return errors.New("the entry is not part of the welcome page")
	}
	return forEachChild(file, depth, func(child string) error { return a.checkWelcomePage(file, child, filepath.Join(name, child), depth+1) })
}

// canRenameAbove reports whether the account can replace the entries of a directory, or of one above it in the same mount. It
// could then put other files at the same paths. A mount point cannot be renamed, and its files also have paths elsewhere.
func (a *account) canRenameAbove(dir *handle) bool {
	if a.canReplace(dir) {
		return true
	}
	parent, err := dir.open("..")
	if err != nil {
		return false
	}
	defer parent.close()
	isTop := parent.Ino == dir.Ino || dir.isMountedIn(parent)
	return !isTop && a.canRenameAbove(parent)
}
