package cluster

import (
	"maps"
	"time"

	"hacluster/internal/core/catalog"
)

// A ConfirmationRequest makes every member show that it could take a group now. It precedes a planned move, but moves
// nothing by itself. The owner responds too, because the target is compared with it.
type ConfirmationRequest struct {
	Number uint64    `json:"number"` // increases with each request for the group
	At     time.Time `json:"at"`
}

// A Confirmation is a member's response to the latest ConfirmationRequest that it has applied.
type Confirmation struct {
	Number uint64 `json:"number"`
	// WriteTime is how long the member's own disk took to store the request.
	WriteTime time.Duration `json:"write_time_ns,omitempty"`
	// Pending means that a probe of a required hot service, or the readiness check of a service, has no result from a
	// check that began after the request.
	Pending bool `json:"pending,omitempty"`
	// FailedProbes holds, by RESOURCE/PROBE, why the latest of those checks has not passed. It includes the probes that
	// only alert.
	FailedProbes map[string]string `json:"failed_probes,omitempty"`
}

func (c Confirmation) equal(o Confirmation) bool {
	return c.Number == o.Number && c.WriteTime == o.WriteTime && c.Pending == o.Pending && maps.Equal(c.FailedProbes, o.FailedProbes)
}

// RequestConfirmation replaces the ConfirmationRequest of a group. It adds no event.
type RequestConfirmation struct {
	Group string `json:"group"`
}

// Kind implements Command.
func (RequestConfirmation) Kind() CommandKind { return CmdConfirm }

func (c RequestConfirmation) subject() subject { return subject{group: c.Group} }

func (c RequestConfirmation) apply(s State, p Proposal) (State, Result) {
	g, exists := s.Groups[c.Group]
	if !exists {
		return s, stale(catalog.NoSuchGroup, "group", c.Group)
	}
	g.ConfirmationRequest = ConfirmationRequest{Number: g.ConfirmationRequest.Number + 1, At: p.At}
	return s.withGroup(c.Group, g), Result{}
}
