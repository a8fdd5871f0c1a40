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
}

// Describe returns the message about the wait, whose remedy moves the group now.
func (w RebootWait) Describe(group string) catalog.Message {
	return catalog.New(catalog.WaitReboot, "group", group, "node", w.Node, "until", w.Until, "paths", w.Paths)
}
