package fsutil

import (
	"io/fs"
	"os"
	"time"
	"unsafe"

	"golang.org/x/sys/windows"
)

type infoWithChangeTime struct {
	fs.FileInfo
	changeTime time.Time
}

// StatWithChangeTime is like file.Stat, but the result works with ChangeTime instead of os.SameFile.
func StatWithChangeTime(file *os.File) (fs.FileInfo, error) {
	info, err := file.Stat()
	if err != nil {
		return nil, err
	}

	var basic struct { // FILE_BASIC_INFO
		_          [3]int64
		ChangeTime windows.Filetime
		_          int64
	}
	err = windows.GetFileInformationByHandleEx(windows.Handle(file.Fd()), windows.FileBasicInfo,
		(*byte)(unsafe.Pointer(&basic)), uint32(unsafe.Sizeof(basic)))
	if err != nil || basic.ChangeTime == (windows.Filetime{}) { // FAT has no change time.
		return infoWithChangeTime{info, info.ModTime()}, nil
	}
	return infoWithChangeTime{info, time.Unix(0, basic.ChangeTime.Nanoseconds())}, nil
}

// ChangeTime returns the change time of NTFS for a result of StatWithChangeTime, and otherwise the zero time. The
// modification time is not enough, because every copy on Windows keeps it.
func ChangeTime(info fs.FileInfo) time.Time {
	extended, _ := info.(infoWithChangeTime)
	return extended.changeTime
}

func inodeOf(fs.FileInfo) uint64 { return 0 }

// DescribeAccess returns "", because the permissions of files are tracked only on Linux.
func DescribeAccess(fs.FileInfo) string { return "" }
