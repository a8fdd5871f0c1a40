package fsutil

import (
	"cmp"
	"errors"
	"os"
	"strings"

	"golang.org/x/sys/unix"
)

// RefuseForeignLink is the StepCheck that accepts only the links of root and of this process's user.
func RefuseForeignLink(_, entry *unix.Stat_t) error {
	if entry.Mode&unix.S_IFMT == unix.S_IFLNK && entry.Uid != 0 && int(entry.Uid) != os.Geteuid() {
		return ErrForeignLink
	}
	return nil
}

// A StepCheck can reject an entry of a directory before a path continues through it.
type StepCheck func(dir, entry *unix.Stat_t) error

// maxSteps limits the elements of a path, including those in its links.
const maxSteps = 128

// Resolve returns an O_PATH descriptor, which identifies a file without opening it. Links and ".." stay below root.
// openat2(2) has no hook for check, and systemd blocks that call in units with RestrictSUIDSGID=.
func Resolve(root int, path string, check StepCheck) (int, error) {
	return Walk(root, path, func(step Step) error {
		if step.Entry == nil {
			return nil
		}
		return check(step.Dir, step.Entry)
	})
}

// A Step is the lookup of one name in a directory.
type Step struct {
	DirFD      int
	Dir, Entry *unix.Stat_t // Entry is nil if the name does not exist.
}

// Walk is like Resolve, but also visits the step at which the path turns out not to exist.
func Walk(root int, path string, visit func(Step) error) (int, error) {
	trail := []int{root}
	rest := strings.Split(path, "/")
	for steps := 0; len(rest) > 0; steps++ {
		name, dir := rest[0], trail[len(trail)-1]
		rest = rest[1:]
		switch {
		case steps == maxSteps:
			return -1, unix.ELOOP
		case name == "" || name == ".":
			continue
		case name == "..":
			trail = trail[:max(1, len(trail)-1)]
			continue
		}

		var dirStat, entryStat unix.Stat_t
		if err := unix.Fstat(dir, &dirStat); err != nil {
			return -1, err
		}

		// Only O_DIRECTORY triggers an automount.
		entry, err := OpenAt(dir, name, unix.O_PATH|unix.O_NOFOLLOW|unix.O_DIRECTORY)
		if errors.Is(err, unix.ENOTDIR) {
			entry, err = OpenAt(dir, name, unix.O_PATH|unix.O_NOFOLLOW)
		}
		if errors.Is(err, unix.ENOENT) {
			return -1, cmp.Or(visit(Step{DirFD: dir, Dir: &dirStat}), err)
		}
		if err != nil {
			return -1, err
		}
		defer unix.Close(entry)
		if err := unix.Fstat(entry, &entryStat); err != nil {
			return -1, err
		}
		if err := visit(Step{DirFD: dir, Dir: &dirStat, Entry: &entryStat}); err != nil {
			return -1, err
		}
		if entryStat.Mode&unix.S_IFMT != unix.S_IFLNK {
			trail = append(trail, entry)
			continue
		}

		const noSymFollow = 0x2000 // The mount option nosymfollow (statfs(2)).
		var mount unix.Statfs_t
		if err := unix.Fstatfs(dir, &mount); err == nil && mount.Flags&noSymFollow != 0 {
			return -1, unix.ELOOP
		}

		// A link is followed by its text, so the links in /proc give no access to the files of a process.
		target := make([]byte, unix.PathMax)
		n, err := unix.Readlinkat(entry, "", target)
		if err != nil {
			return -1, err
		}
		if target[0] == '/' {
			trail = trail[:1]
		}
		rest = append(strings.Split(string(target[:n]), "/"), rest...)
	}
	return unix.FcntlInt(uintptr(trail[len(trail)-1]), unix.F_DUPFD_CLOEXEC, 0)
}

// OpenAt is like openat(2), but sets O_CLOEXEC and retries after a signal. A new file gets the mode 0600.
func OpenAt(dir int, name string, flags int) (int, error) {
	for {
		fd, err := unix.Openat(dir, name, flags|unix.O_CLOEXEC, 0o600)
		if !errors.Is(err, unix.EINTR) {
			return fd, err
		}
	}
}
