package servicefs

import (
	"fmt"
	"io/fs"
	"os"
	"syscall"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/fsutil"
)

// RealPath returns the path without links that an open file has now. Unlike the path by which the file was opened, it does not
// depend on who has opened the file.
func RealPath(file *os.File) (string, error) {
	return os.Readlink(fmt.Sprintf("/proc/self/fd/%d", file.Fd()))
}

// FindAudience says who can read an open file, judging by the modes of the file and of the directories above it.
func FindAudience(file *os.File) Audience {
	info, err := file.Stat()
	if err != nil {
		return SomeAccounts
	}
	stat := info.Sys().(*syscall.Stat_t)
	switch {
	case stat.Mode&(unix.S_IRGRP|unix.S_IROTH) == 0 && IsRoot(int(stat.Uid)):
		return OnlyRoot
	case stat.Mode&unix.S_IROTH != 0 && isReachableByAll(file, info):
		return Everyone
	}
	return SomeAccounts
}

// isReachableByAll reports whether one walk through directories that everyone can enter leads to the open file itself. Separate
// checks of each path would not do, because the owner of a directory can exchange its entries in between.
func isReachableByAll(file *os.File, info fs.FileInfo) bool {
	path, err := RealPath(file)
	if err != nil {
		return false
	}
	root, err := FS{}.openRoot()
	if err != nil {
		return false
	}
	defer unix.Close(root)

	fd, err := fsutil.Resolve(root, path, func(dir, entry *unix.Stat_t) error {
		if dir.Mode&unix.S_IXOTH == 0 || isLink(entry) {
			return fs.ErrPermission
		}
		return nil
	})
	if err != nil {
		return false
	}
	reached := os.NewFile(uintptr(fd), path)
	defer reached.Close()
	other, err := reached.Stat()
	return err == nil && os.SameFile(info, other)
}
