package api

import (
	"time"

	"hacluster/internal/core/catalog"
)

// MirrorStatus describes the standby's copy of a mirrored directory.
type MirrorStatus struct {
	Directory string `json:"directory"` // The path in `mirrored_data`.
	Node      string `json:"node"`      // The member that has the copy.
	Complete  bool   `json:"complete"`  // True if the member is up, and has a state that the owner's directory once had.
	// The age of a complete copy. It can be up to 3 seconds too high. Absent if the age is unknown.
	Behind *time.Duration `json:"behind_ns,omitempty"`

	CopiedBytes int64         `json:"copied_bytes,omitempty"` // What the first copy has copied so far.
	TotalBytes  int64         `json:"total_bytes,omitempty"`  // The size of the first copy.
	Remaining   time.Duration `json:"remaining_ns,omitempty"` // An estimate of the time until the copy has caught up.

	Summary catalog.Message `json:"summary"` // The other fields as a sentence.
}
