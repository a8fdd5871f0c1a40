package tomcat

import (
	"io"
	"time"

	"hacluster/internal/app/installation"
)

// MaxSessionBytes limits the archive of a Tomcat's session files.
const MaxSessionBytes = 128 << 20

// Sessions describes where a Tomcat keeps its login sessions.
type Sessions struct {
	Storage installation.SessionStorage
	Files   SessionFiles // nil if Tomcat's directory is unknown

	// MayNotSave means that the stop command of the unit does not wait until Tomcat has saved its sessions.
	MayNotSave bool

	MembershipTimeout time.Duration // 0 unless an application replicates its sessions
	ReceiverPort      uint16        // likewise
	Version           string        // of Tomcat, or empty

	// StoresBesideOthers means that Tomcat runs several applications, and that its stop writes the sessions of at least one of
	// them to an external store.
	StoresBesideOthers bool
}

// SessionFiles are the files in which a stopped Tomcat has saved the sessions of its applications.
type SessionFiles interface {
	// CheckAccess returns why this process cannot replace the files, or nil.
	CheckAccess() error
	// Export writes the files as a tar archive.
	Export(io.Writer) error
	// Import creates the files of an archive from Export.
	Import(io.Reader) error
	// Remove removes all files.
	Remove() error
}
