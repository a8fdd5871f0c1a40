package cluster

import (
	"time"

	"hacluster/internal/core/catalog"
)

// A RebootWait keeps a group without an owner while the only member that has its files reboots.
type RebootWait struct {
	Node  string    `json:"node"`
	Until time.Time `json:"until"`           // when the group starts on another member
	Paths []string  `json:"paths,omitempty"` // what the other members lack, for display
	// CopyOn is set if Paths are mirrored directories. It names the member whose copy lacks the latest changes.
	CopyOn string `json:"copy_on,omitempty"`
}

// Describe returns the message about the wait, whose remedy moves the group now.
func (w RebootWait) Describe(group string) catalog.Message {
	if w.CopyOn != "" {
		return catalog.New(catalog.WaitRebootForCopy, "group", group, "node", w.Node, "until", w.Until, "paths", w.Paths, "other", w.CopyOn)
	}
	return catalog.New(catalog.WaitReboot, "group", group, "node", w.Node, "until", w.Until, "paths", w.Paths)
}
