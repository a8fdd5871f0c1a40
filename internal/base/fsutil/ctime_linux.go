package fsutil

import (
	"fmt"
	"io/fs"
	"syscall"
	"time"
)

// ChangeTime returns the file's st_ctime. The modification time is not enough, because archives can give two
// versions of a file the same one.
func ChangeTime(info fs.FileInfo) time.Time {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return time.Unix(st.Ctim.Unix())
	}
	return time.Time{}
}

func inodeOf(info fs.FileInfo) uint64 {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return st.Ino
	}
	return 0
}

// DescribeAccess returns the mode, the owner and the group of a file in a form that can be compared on one machine, or "".
func DescribeAccess(info fs.FileInfo) string {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return fmt.Sprintf("%o %d:%d", info.Mode().Perm(), st.Uid, st.Gid)
	}
	return ""
}
