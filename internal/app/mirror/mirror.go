// Package mirror keeps a copy of a directory on another machine. The copy is always a state that the whole directory
// had at one instant, which is called a cut. The package knows no cluster, and works on Linux only. See DESIGN.md.
package mirror

import (
	"errors"
	"os"
	"time"
)

// Send refuses a directory that exceeds one of these limits with ErrTooLarge.
const (
	MaxFiles       = 5_000_000
	MaxDirectories = 500_000
	MaxLeftOut     = 10_000 // unreadable files, foreign directories and nested mounts
)

// Send and Receive wrap these errors. Any other error comes from the connection, the disk or the agent.
var (
	ErrTooLarge      = errors.New("the directory is too large to be mirrored")
	ErrNoWatches     = errors.New("the limit of inotify watches or instances is reached")
	ErrReplaced      = errors.New("the directory was removed, replaced or unmounted")
	ErrStalled       = errors.New("copying the last changes made no progress for 10 seconds")
	ErrStillChanging = errors.New("files still change 10 seconds after the service has stopped")
	ErrDiskFull      = errors.New("the disk of the copy is too full")
	ErrObstructed    = errors.New("the copy has a mount or another account's directory in the way")
	ErrProtocol      = errors.New("the other side violated the mirror protocol")

	// ErrDamaged means that another process has changed very many files of the copy, or one that was about to be
	// patched. Any plan is discarded, and the copy is incomplete until the next cut.
	ErrDamaged = errors.New("another process has changed the copy")
)

// A Directory is the mirrored directory on one machine. The caller closes its files.
type Directory struct {
	// Root is the directory, opened for reading.
	Root *os.File
	// Path is the absolute path of Root. There is no cut unless it still leads to Root. Empty skips that check.
	Path string
	// Work is the private directory for the spool and the set-aside files of this Root. It belongs to the service's
	// user, is on the same mount, and is outside Root or left out. Send does not use it.
	Work *os.File
	// LeftOut has the clean relative paths that are neither sent nor changed. A left-out directory is created empty.
	// The names .had-mirror and lost+found at the top are always left out, and never created.
	LeftOut []string
	// Groups maps the names of the groups of the service's user to their IDs on this machine. Files keep these groups.
	Groups map[string]uint32
}

// A Cut is a state of the source that the receiver has published and flushed.
type Cut struct {
	Label        []byte    // from SenderAgent.Label
	SenderTime   time.Time // by the sender's clock; every earlier change is in the copy
	ReceiverTime time.Time // by the receiver's clock, after the publication
	IsFinal      bool
	// HasChanges is true if the cut changed the copy, and for the first cut after a connection or an overflow.
	HasChanges bool
}

// SendOptions are the arguments of Send.
type SendOptions struct {
	Directory
	Agent SenderAgent
	// CommonCut is the time of the last common cut by this machine's clock, or zero if there is none.
	CommonCut time.Time
	// Compare requests a comparison of the whole tree, during which cuts continue. Send also compares hourly.
	Compare <-chan struct{}
	// Final is closed to request the final pass.
	Final <-chan struct{}
}

// A SenderAgent is the privileged side of Send. An error from any method ends Send. Progress is called from its own
// goroutine, and the other methods one at a time.
type SenderAgent interface {
	// Writers returns the result of FindWriters.
	Writers() ([]Writer, error)
	// Label returns at most 4096 bytes that travel with the cut that has just been found.
	Label(isFinal bool) ([]byte, error)
	// Acknowledged reports a published cut. An idle directory has one cut a second.
	Acknowledged(Cut) error
	// Compared reports that a comparison has ended, and that its differences are sent. Once Send has received
	// from SendOptions.Compare, the next call is for a comparison that began after that.
	Compared() error
	// Progress is called every second, and once before Send returns.
	Progress(SendProgress)
}

// SendProgress is the state of a sender.
type SendProgress struct {
	Steps uint64 // grows while either side reads, writes, compares or flushes

	// IsCatchingUp is true during the comparison that follows a connection or an overflow, which includes a first
	// copy. DoneBytes counts what it has compared or sent. TotalBytes is only measured for an incomplete copy.
	IsCatchingUp          bool
	DoneBytes, TotalBytes int64

	PendingBytes int64         // known to be changed, and not yet read
	TimeLeft     time.Duration // estimate for PendingBytes, or for the rest of a first copy
	BusyFile     string        // the path that prevents a cut; empty after a cut

	LeftOut Findings // files that the copy lacks
	NotKept Findings // files whose group or ACL the copy lacks
}

// Findings counts files, and names the first ten.
type Findings struct {
	Count int
	Files []Finding
}

// A Finding is a file that is not mirrored exactly. Like every path in this package, Path may be invalid UTF-8.
type Finding struct {
	Path   string // relative
	Reason Reason
}

// A Reason says why a file is not mirrored exactly.
type Reason string

// The first four reasons leave a file out.
const (
	Unreadable       Reason = "unreadable"
	ForeignDirectory Reason = "foreign-directory"
	NestedMount      Reason = "nested-mount"
	PathTooLong      Reason = "path-too-long"
	ForeignGroup     Reason = "foreign-group"
	HasACL           Reason = "acl"
)

// ReceiveOptions are the arguments of Receive.
type ReceiveOptions struct {
	Directory
	Agent ReceiverAgent
	// CommonCut is the time of the last common cut by this machine's clock, or zero if there is none. It must also be
	// zero if a path has been removed from LeftOut since, because the files there were never sent.
	CommonCut time.Time
	// WasOffline makes every file that the first comparison sets aside a lost file.
	WasOffline bool
	// IsIncomplete says that the directory is no state of the source, so that the receiver may publish as it goes.
	IsIncomplete bool
}

// A ReceiverAgent is the privileged side of Receive. An error from any method ends Receive. Progress is called from
// its own goroutine, and the other methods one at a time.
type ReceiverAgent interface {
	// BeforePublish precedes every publication, also that of an empty cut. An error leaves the directory unchanged.
	// After a partial publication, which needs IsIncomplete, the directory is no state of the source.
	BeforePublish(isPartial bool) error
	// Published reports a cut that is on the disk. The sender gets its acknowledgment afterwards. After a crash, the
	// same cut may be reported again.
	Published(Cut) error
	// Progress is called every second, and once before Receive returns.
	Progress(ReceiveProgress)
}

// ReceiveProgress is the state of a receiver.
type ReceiveProgress struct {
	Steps       uint64 // grows while the receiver reads, writes, compares or flushes
	StagedBytes int64  // received, and not yet published
	LostFiles   int64  // set aside as lost by this call; ListLost has the total
	NotKept     Findings
}

// A Writer is a process that can change a regular file of the directory.
type Writer struct {
	PID          int
	Path         string // relative; verified by the inode
	IsMapped     bool   // mapped as shared and writable
	IsAppendOnly bool   // open for writing only, with the offset at the end
}

// Lost describes the lost files of a directory.
type Lost struct {
	Count int
	Bytes int64
	Paths []string // the first ten, relative to LostDirectory, such as 20270109T145344Z-1a2b3c4d/uploads/a.pdf
}

// LostDirectory is the subdirectory of Directory.Work with the lost files. Removing it is always safe for the mirror.
const LostDirectory = "lost"
