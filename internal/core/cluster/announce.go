package cluster

import (
	"time"

	"hacluster/internal/core/catalog"
)

// AnnouncePolicy describes a group's announce command, which directs the traffic of clients to the node that runs it.
type AnnouncePolicy struct {
	// Timeout limits one run of the command.
	Timeout time.Duration `json:"timeout"`
	// Addresses lists the virtual IPs of the group, separated by spaces. It is empty for a group that has none.
	Addresses string `json:"addresses,omitempty"`
}

// IsSet reports whether the group has an announce command.
func (p AnnouncePolicy) IsSet() bool { return p.Timeout > 0 }

// AnnounceReport is the owner's report on the announce command of a group.
type AnnounceReport struct {
	Epoch uint64 `json:"epoch"`
	// Succeeded means that the command has succeeded at least once in Epoch.
	Succeeded bool `json:"succeeded,omitempty"`
	// Failure is why the latest finished run has failed. It is zero after a success.
	Failure catalog.Message `json:"failure,omitzero"`
}

// InEpoch returns the report if it is about the given epoch, and otherwise the zero value.
func (r AnnounceReport) InEpoch(epoch uint64) AnnounceReport {
	if r.Epoch != epoch {
		return AnnounceReport{}
	}
	return r
}

// Describe explains why the command has not succeeded on the node that sent the report.
func (r AnnounceReport) Describe(node string) catalog.Message {
	if r.Failure.IsZero() {
		return catalog.New(catalog.CauseAnnouncePending, "node", node)
	}
	return catalog.New(catalog.CauseAnnounceFailed, "node", node).With(r.Failure)
}

func (r AnnounceReport) equal(o AnnounceReport) bool {
	return r.Epoch == o.Epoch && r.Succeeded == o.Succeeded && r.Failure.Equal(o.Failure)
}

// assessAnnounce corrects the assessment of an owner on which the resources are available: clients do not get there
// until the announce command has succeeded. A later failure changes nothing, because the traffic keeps arriving.
func assessAnnounce(a Assessment, r AnnounceReport) Assessment {
	switch {
	case r.Succeeded:
		return a
	case r.Failure.IsZero():
		return Assessment{Availability: Starting, Node: a.Node, AwaitsAnnounce: true}
	}
	return Assessment{Availability: Down, Node: a.Node, AwaitsAnnounce: true}
}
