package agent

import (
	"math"

	"golang.org/x/sys/windows"
)

// diskSpace returns the free and total bytes of the volume that holds dir. Windows has no inode limit.
func diskSpace(dir string) (free, total, files uint64, err error) {
	name, err := windows.UTF16PtrFromString(dir)
	if err == nil {
		err = windows.GetDiskFreeSpaceEx(name, &free, &total, nil)
	}
	return free, total, math.MaxUint64, err
}
