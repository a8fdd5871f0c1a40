package api

import "time"

// Reply is the answer to an accepted write. With --wait, hactl follows the status from here.
type Reply struct {
	Message string   `json:"message"`           // one sentence
	Epoch   uint64   `json:"epoch,omitempty"`   // group verbs: the epoch decided on
	Version uint64   `json:"version,omitempty"` // apply
	Changes []string `json:"changes,omitempty"` // apply: the differences
	// apply: what restarts, in which order, and the effect on clients; empty: nothing restarts
	Effects  []string       `json:"effects,omitempty"`
	Outage   bool           `json:"outage,omitempty"` // apply: clients notice more than a move
	Token    string         `json:"token,omitempty"`
	Cert     []byte         `json:"cert,omitempty"` // user-add: PEM, with that of the authority
	Target   string         `json:"target,omitempty"`
	Already  bool           `json:"already,omitempty"`  // nothing to do
	Fenced   *FenceResult   `json:"fenced,omitempty"`   // fence and fence-check
	Notified []NotifyResult `json:"notified,omitempty"` // notify-test
	// drain: how long clients of a balancer may take to leave
	Finish time.Duration `json:"finish_ns,omitempty"`

	Warnings []string `json:"warnings,omitempty"` // accepted, with a description of what does not work yet
	// the only voter, if no other member has stored the change yet
	StoredOnlyOn string `json:"stored_only_on,omitempty"`
}

// NotifyResult is what a receiver of notifications has answered.
type NotifyResult struct {
	Receiver string `json:"receiver"`
	Answer   string `json:"answer,omitempty"`
	Fault    string `json:"fault,omitempty"` // why it did not take the message
}

// FenceResult is the result of a fencing, or of a check of the devices.
type FenceResult struct {
	Confirmed bool          `json:"confirmed"` // every device of one level confirmed it; of a check: no device has a fault
	Reason    string        `json:"reason,omitempty"`
	Devices   []string      `json:"devices,omitempty"` // the answer of each, in order
	Health    []FenceHealth `json:"health,omitempty"`  // of a check
}

// FenceHealth is one device for one node.
type FenceHealth struct {
	Node   string `json:"node"`
	Device string `json:"device"`
	Level  int    `json:"level"`
	State  string `json:"state,omitempty"` // on, off, unknown; empty: the agent cannot report it
	Fault  string `json:"fault,omitempty"` // why it could not be asked
}
