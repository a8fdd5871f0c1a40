package agent

import (
	"math"

	"golang.org/x/sys/unix"
)

// diskSpace returns the free bytes, total bytes and free inodes of the file system that holds dir.
func diskSpace(dir string) (free, total, files uint64, err error) {
	var st unix.Statfs_t
	err = unix.Statfs(dir, &st)
	files = st.Ffree
	if st.Files == 0 { // the file system has no inode limit, like btrfs
		files = math.MaxUint64
	}
	return st.Bavail * uint64(st.Bsize), st.Blocks * uint64(st.Bsize), files, err
}
