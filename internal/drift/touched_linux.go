package drift

import (
	"io/fs"
	"syscall"
	"time"
)

// changeTime is when the kernel last noted a change of a file (st_ctime). The time of a change that others see may be that
// of an archive, and then two versions of a file have the same.
func changeTime(info fs.FileInfo) time.Time {
	if st, ok := info.Sys().(*syscall.Stat_t); ok {
		return time.Unix(st.Ctim.Unix())
	}
	return time.Time{}
}
