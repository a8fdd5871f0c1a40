package agent

import (
	"math"

	"golang.org/x/sys/windows"
)

// diskSpace returns the free bytes and the size of the volume that holds dir. It can have any number of files.
func diskSpace(dir string) (free, total, files uint64, err error) {
	name, err := windows.UTF16PtrFromString(dir)
	if err == nil {
		err = windows.GetDiskFreeSpaceEx(name, &free, &total, nil)
	}
	return free, total, math.MaxUint64, err
}
