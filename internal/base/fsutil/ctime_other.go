//go:build !linux && !windows

package fsutil

import (
	"io/fs"
	"time"
)

// ChangeTime returns the zero time, because the ctime is used only on nodes.
func ChangeTime(fs.FileInfo) time.Time { return time.Time{} }

func inodeOf(fs.FileInfo) uint64 { return 0 }

// DescribeAccess returns "", because the permissions of files are tracked only on Linux.
func DescribeAccess(fs.FileInfo) string { return "" }
