package tomcat

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
)

// chooseAccess sets files and refusal. The files are opened as the user who runs Tomcat.
func (w *workDir) chooseAccess(in installation.Installation) {
	// A unit that starts as root may switch to another user, who then owns the work directory.
	w.files = in.Files
	owner := in.Files.UID()
	if owner == os.Geteuid() {
		owner = -1
		if info, err := w.files.Stat(w.path); err == nil {
			owner = int(info.Sys().(*syscall.Stat_t).Uid)
			w.files = servicefs.ForUser(servicefs.User{Name: strconv.Itoa(owner)})
		}
	}
	if w.files.UID() != owner {
		w.refusal = fmt.Errorf("%s is missing, or its owner is not in /etc/passwd", w.path)
	}

	// The unit of had makes /usr read-only, including a Tomcat in /usr/local.
	hasReadOnlyDir := func(app installation.Application) bool { return isReadOnly(app.WorkDir) }
	if isReadOnly(w.path) || slices.ContainsFunc(w.apps, hasReadOnlyDir) {
		w.files = w.files.OutsideSandbox()
	}
}

// isReadOnly reports whether a directory, which need not exist, is on a mount that is read-only for this process.
func isReadOnly(dir string) bool {
	err := unix.Access(dir, unix.W_OK)
	if errors.Is(err, unix.ENOENT) && dir != filepath.Dir(dir) {
		return isReadOnly(filepath.Dir(dir))
	}
	return errors.Is(err, unix.EROFS)
}
