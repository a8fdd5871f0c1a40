//go:build !linux

package drift

import (
	"io/fs"
	"time"
)

func touched(fs.FileInfo) time.Time { return time.Time{} }
