package deploy

import (
	"errors"
	"path/filepath"
	"slices"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/servicefs"
)

// Debian's package creates webapps/ROOT for root, and each update gives that directory to the service's user. A sync does the same
// before it writes there with that user's rights. The name proves nothing, because the user can give it to any directory in webapps.

// A welcomePage holds the open directories of webapps/ROOT.
type welcomePage []*handle

func (page welcomePage) close() {
	for _, dir := range page {
		dir.close()
	}
}

// claimWelcomePage returns a placement that can change the welcome page. A preview changes no owner, so root checks it instead.
func (t Target) claimWelcomePage(p Placement, isPreview bool) (Placement, error) {
	webapps, user := filepath.Join(t.Base, "webapps"), t.account()
	isAffected := fsutil.IsBeneath(p.Path, webapps+"/ROOT") || p.Path == webapps+"/ROOT.war"
	if !p.AsUser || !isAffected || t.Base == "" || user == nil {
		return p, nil
	}
	parent, err := openDir(t.followPinned(webapps))
	if err != nil {
		return p, nil
	}
	defer parent.close()

	var page welcomePage
	defer func() { page.close() }()
	template := installation.WelcomePageTemplate(filepath.Join(packageDirs[0], filepath.Base(t.Base)))
	if !user.canReplace(parent) || page.add(parent, "ROOT", template, 0) != nil {
		return p, nil
	}
	if isPreview {
		p.AsUser = false
		return p, nil
	}
	for _, dir := range slices.Backward(page) {
		if err := unix.Fchownat(dir.fd, "", user.UID, user.GID, unix.AT_EMPTY_PATH); err != nil {
			return p, describe("changing the owner of", webapps+"/ROOT", err)
		}
	}
	return p, nil
}

// add verifies that an entry holds only public directories of root and unedited files, all of which the package has at original.
func (page *welcomePage) add(dir *handle, name, original string, depth int) error {
	file, err := dir.open(name)
	if err != nil {
		return err
	}
	if file.is(unix.S_IFDIR) {
		*page = append(*page, file)
	} else {
		defer file.close()
	}

	packaged, exists := statEntry(original)
	isPublicDir := file.is(unix.S_IFDIR) && servicefs.IsRoot(int(file.Uid)) && file.Mode&0o007 == 0o005 && isDir(original)
	isCopy := file.is(unix.S_IFREG) && file.Mode&0o111 == 0 && exists && file.Size == packaged.Size
	if isCopy {
		sum := file.checksum()
		isCopy = sum != "" && sum == checksumOf(openEntry(original))
	}
	if !isPublicDir && !isCopy || file.isMountedIn(dir) {
		return errors.New("the entry is not part of the welcome page")
	}
	return forEachChild(file, depth, func(child string) error { return page.add(file, child, filepath.Join(original, child), depth+1) })
}
