// Package mirror carries out the tasks that package reconcile has for the mirrored directories of a member. It keeps their
// records, and connects the copying processes of two members. See DESIGN.md.
package mirror

import (
	"context"
	"log/slog"
	"net"
	"time"

	"hacluster/internal/agent/shares"
	"hacluster/internal/core/catalog"
	"hacluster/internal/peer/transport"
)

// Config holds the collaborators of a Manager.
type Config struct {
	Node   string
	Socket string // the control socket, whose directory a boot empties
	Log    *slog.Logger
	// Dial connects to Manager.Accept on another member.
	Dial func(ctx context.Context, node string) (net.Conn, error)
	Wake func() // is called when a report has changed; must not block
}

// CheckRPC examines a directory that is about to be mirrored.
var CheckRPC = transport.Method[CheckRequest, CheckResult]{Name: "mirror-check", Repeatable: true}

// CheckTimeout limits a call of CheckRPC.
const CheckTimeout = 20 * time.Second

// CheckRequest is the argument of CheckRPC.
type CheckRequest struct {
	// Directory lists the cold services of the group.
	Directory shares.Directory `json:"directory"`
	// LeftOut has the paths, relative to the directory, that are not mirrored.
	LeftOut []string `json:"left_out,omitempty"`
	// OtherFiles is CheckResult.NewestFiles of the other member.
	OtherFiles []FileStamp `json:"other_files,omitempty"`
}

// CheckResult is the result of CheckRPC.
type CheckResult struct {
	Problem   catalog.Message `json:"problem,omitzero"`
	IsMissing bool            `json:"is_missing,omitempty"`
	// NewestFiles is a sample of the files in the directory.
	NewestFiles []FileStamp `json:"newest_files,omitempty"`
	// Lacked names one of CheckRequest.OtherFiles that this member lacks, or has only in an older version.
	Lacked string `json:"lacked,omitempty"`
}

// A FileStamp describes a regular file. Its path is relative, and need not be valid UTF-8.
type FileStamp struct {
	Path       []byte    `json:"path"`
	ModifiedAt time.Time `json:"modified_at"`
}
