package cluster

import (
	"maps"
	"time"

	"hacluster/internal/core/catalog"
)

// Limits of DirectoryReport.Backlog. Users wait for the final pass, so a move begins only when little sending is left.
const (
	MaxPlannedBacklog  = 2 * time.Second
	MaxRecoveryBacklog = time.Minute
)

// A MirrorReport is the part of a GroupReport that describes the mirrored directories.
type MirrorReport struct {
	BootID string `json:"boot,omitempty"`
	// Directories has an entry for each path whose record the member has tried to read.
	Directories map[string]DirectoryReport `json:"directories,omitempty"`
	// MadeExact accompanies GroupReport.Released. It names the member that has confirmed the final pass of every directory.
	MadeExact string `json:"made_exact,omitempty"`
}

// A DiskFault is a way in which a member has lost the file system of a mirrored directory.
type DiskFault string

const (
	DiskUnmounted DiskFault = "unmounted" // A file system at or above the directory should be mounted, but is not.
	DiskFailed    DiskFault = "failed"    // The file system returns I/O errors, has become read-only, or hangs.
)

// A DirectoryReport is what a member knows about one mirrored directory. Its times are on that member's boot-time clock.
type DirectoryReport struct {
	// Record is what the disk holds. It is zero if the directory is missing, or is not the one for which the record was written.
	Record MirrorRecord `json:"record,omitzero"`
	// Fault is set while the member has lost the disk, and FaultSince is when it first noticed that.
	Fault      DiskFault `json:"fault,omitempty"`
	FaultSince time.Time `json:"fault_since,omitzero"`
	// CurrentAt is no later than the instant of the last cut that the member has sent or published. It is zero if there has been
	// none since the boot.
	CurrentAt time.Time `json:"current_at,omitzero"`

	// Only the sender sets the following fields.

	// IsFollowed means that the receiver is connected and accepts data, and that the comparison of that connection is finished.
	// Backlog is then an estimate of the time that a final pass would take.
	IsFollowed bool          `json:"is_followed,omitempty"`
	Backlog    time.Duration `json:"backlog_ns,omitempty"`
	// Remaining is an estimate of the time until the first copy or that comparison is finished, or 0.
	Remaining time.Duration `json:"remaining_ns,omitempty"`
	// Compared is the number of the latest ConfirmationRequest after which a comparison has begun and finished.
	Compared uint64 `json:"compared,omitempty"`
	// ForeignWriter describes a process outside the service that has a file of the directory open for writing.
	ForeignWriter string `json:"foreign_writer,omitempty"`
	// LeftOut names files that cannot be copied, such as unreadable ones. Like undeclared data, they prevent a planned move.
	LeftOut catalog.Message `json:"left_out,omitzero"`
	// FinalPass is the latest final pass that has ended.
	FinalPass FinalPass `json:"final_pass,omitzero"`

	// No decision depends on the following fields.

	// Problem explains a Fault, a failed final pass, or why nothing is sent or received.
	Problem catalog.Message `json:"problem,omitzero"`
	// CopiedBytes and TotalBytes are the progress of a first copy or a comparison.
	CopiedBytes int64 `json:"copied_bytes,omitempty"`
	TotalBytes  int64 `json:"total_bytes,omitempty"`
	// BusyFile is a file that changes too often for a cut.
	BusyFile string `json:"busy_file,omitempty"`
	// LostFiles counts the files that were set aside for an administrator, and LostPath is the directory that holds them.
	LostFiles int    `json:"lost_files,omitempty"`
	LostPath  string `json:"lost_path,omitempty"`
}

// A FinalPass is the result of sending a directory between the stop of a group and its release.
type FinalPass struct {
	Epoch uint64 `json:"epoch"`
	// IsConfirmed means that the receiver has stored its record as a head.
	IsConfirmed bool `json:"is_confirmed,omitempty"`
}

func (r MirrorReport) equal(o MirrorReport) bool {
	return r.BootID == o.BootID && r.MadeExact == o.MadeExact && maps.EqualFunc(r.Directories, o.Directories, DirectoryReport.Equal)
}

// Equal reports whether two reports have the same content.
func (r DirectoryReport) Equal(o DirectoryReport) bool {
	return r.Record == o.Record &&
		r.Fault == o.Fault &&
		r.FaultSince.Equal(o.FaultSince) &&
		r.CurrentAt.Equal(o.CurrentAt) &&
		r.IsFollowed == o.IsFollowed &&
		r.Backlog == o.Backlog &&
		r.Compared == o.Compared &&
		r.ForeignWriter == o.ForeignWriter &&
		r.LeftOut.Equal(o.LeftOut) &&
		r.FinalPass == o.FinalPass &&
		r.Problem.Equal(o.Problem) &&
		r.CopiedBytes == o.CopiedBytes &&
		r.TotalBytes == o.TotalBytes &&
		r.Remaining == o.Remaining &&
		r.BusyFile == o.BusyFile &&
		r.LostFiles == o.LostFiles &&
		r.LostPath == o.LostPath
}
