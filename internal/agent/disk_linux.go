package agent

import (
	"math"

	"golang.org/x/sys/unix"
)

// diskSpace returns the free bytes and the size of the file system that holds dir, and how many more files it can have.
func diskSpace(dir string) (free, total, files uint64, err error) {
	var st unix.Statfs_t
	err = unix.Statfs(dir, &st)
	if files = st.Ffree; st.Files == 0 { // it counts none, such as btrfs
		files = math.MaxUint64
	}
	return st.Bavail * uint64(st.Bsize), st.Blocks * uint64(st.Bsize), files, err
}
