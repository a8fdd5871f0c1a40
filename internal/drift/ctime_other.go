//go:build !linux

package drift

import (
	"io/fs"
	"time"
)

// changeTime returns the zero time, because the ctime is used only on Linux.
func changeTime(fs.FileInfo) time.Time { return time.Time{} }
