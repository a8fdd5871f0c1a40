package fsutil

import (
	"io/fs"
	"time"
)

// A Stamp changes whenever the content of a file does. No user can restore it, because it includes the change time. The
// zero Stamp stands for a missing file.
type Stamp struct {
	Inode    uint64 `json:"inode,omitempty"` // zero where it is unknown
	Size     int64  `json:"size"`            // in bytes
	Modified int64  `json:"modified"`        // in nanoseconds since 1970
	Changed  int64  `json:"changed"`         // see ChangeTime; the same unit
}

// StampOf returns the stamp of a file.
func StampOf(info fs.FileInfo) Stamp {
	s := Stamp{Inode: inodeOf(info), Size: info.Size(), Modified: info.ModTime().UnixNano()}
	if changed := ChangeTime(info); !changed.IsZero() {
		s.Changed = changed.UnixNano()
	}
	return s
}

// stampResolution is the time within which two changes of a file may get the same stamp.
const stampResolution = 2 * time.Second

// IsSettled reports whether every change after now results in another stamp. Only then may the caller cache what it reads.
func (s Stamp) IsSettled(now time.Time) bool {
	return now.Sub(time.Unix(0, s.Changed)).Abs() > stampResolution
}
