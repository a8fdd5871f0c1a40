package cluster

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/incident"
)

// An OutageID identifies an outage within one epoch of a group.
type OutageID struct {
	// Series is an arbitrary value that changes when the owner's agent restarts.
	Series int64 `json:"series"`
	// Number counts the outages of the series from 1.
	Number uint64 `json:"number"`
}

// Includes reports whether other is the same outage or an earlier one of the same series.
func (id OutageID) Includes(other OutageID) bool {
	return id.Series == other.Series && other.Number <= id.Number
}

// Outage is a period in which a group was down, as its owner measured it. The times come from the owner's wall clock.
type Outage struct {
	incident.Period
	ID    OutageID `json:"id"`
	Epoch uint64   `json:"epoch"`
	// Resource is the resource with which the outage began, and Symptom is its report at that moment.
	Resource string         `json:"resource,omitempty"`
	Symptom  ResourceReport `json:"symptom,omitzero"`
	// LeaseExpired means that the owner stopped the group because it had no lease.
	LeaseExpired bool `json:"lease_expired,omitempty"`
	// AwaitsAnnounce means that the outage began with the announce command and not with a resource.
	AwaitsAnnounce bool `json:"awaits_announce,omitempty"`
	// AfterMove means that the group had not been available on this owner yet.
	AfterMove bool `json:"after_move,omitempty"`
	// AtAgentStart means that the group was already down when the agent started, so the outage began before From.
	AtAgentStart bool `json:"at_agent_start,omitempty"`
}

// BeganWithFailure reports whether the owner has seen why clients were not served. Otherwise it has only seen a resource
// that was not online yet, as a restarted agent also does for a moment.
func (o Outage) BeganWithFailure() bool {
	return o.LeaseExpired || o.AfterMove || o.Symptom.ShowsFailure()
}

// ShowsFailure reports whether a resource that should be online is down, or was stopped or restarted outside the cluster.
func (r ResourceReport) ShowsFailure() bool {
	return r.Assess() == Down || r.RestartedExternally || r.StoppedManually
}

func (o Outage) equal(other Outage) bool {
	return o.Period.Equal(other.Period) &&
		o.ID == other.ID &&
		o.Epoch == other.Epoch &&
		o.Resource == other.Resource &&
		o.Symptom.Equal(other.Symptom) &&
		o.LeaseExpired == other.LeaseExpired &&
		o.AwaitsAnnounce == other.AwaitsAnnounce &&
		o.AfterMove == other.AfterMove &&
		o.AtAgentStart == other.AtAgentStart
}

// QuorumLoss is a period without quorum, for example after a power failure of all machines. Its times come from the
// wall clocks of different nodes and are used for reporting only.
type QuorumLoss struct {
	Since time.Time `json:"since"` // when the last node lost its leader
	Until time.Time `json:"until"` // when the first node had a leader again
}

// Recorded says which past occurrences of one epoch of a group have become incidents, so that none is recorded twice.
type Recorded struct {
	Epoch uint64 `json:"epoch"`
	// Outage is the latest outage whose end was recorded, and Notified is the latest one that belongs to an incident
	// about which the receivers were notified.
	Outage   OutageID `json:"outage,omitzero"`
	Notified OutageID `json:"notified,omitzero"`
	// Failover means that the failover with which the epoch began was recorded.
	Failover bool `json:"failover,omitempty"`
}

// RecordedInEpoch returns what has been recorded about the group's current epoch.
func (g GroupState) RecordedInEpoch() Recorded {
	if g.Recorded.Epoch != g.Epoch {
		return Recorded{Epoch: g.Epoch}
	}
	return g.Recorded
}

// UpdateIncidents applies the result of incident.Track, and adds an event for each transition.
type UpdateIncidents struct {
	// Revision is the revision of the incident log on which the changes are based.
	Revision uint64            `json:"revision"`
	Changes  []incident.Change `json:"changes,omitempty"`
	// Recorded holds the new values of GroupState.Recorded, by group.
	Recorded map[string]Recorded `json:"recorded,omitempty"`
	// QuorumLoss is set if the changes record a period without quorum.
	QuorumLoss *QuorumLoss `json:"quorum_loss,omitempty"`
	// FirstAvailable lists the groups whose GroupState.History begins now.
	FirstAvailable []string `json:"first_available,omitempty"`
	// Planned holds the planned outages that have begun or ended, by group.
	Planned map[string]incident.ListedOutage `json:"planned,omitempty"`
}

// Kind implements Command.
func (UpdateIncidents) Kind() CommandKind { return CmdIncident }

func (UpdateIncidents) subject() subject { return subject{} }

func (c UpdateIncidents) apply(s State, p Proposal) (State, Result) {
	if c.Revision != s.Incidents.Revision {
		return s, alreadyApplied()
	}
	before := s.Incidents
	s.Incidents = before.Apply(c.Changes)
	s = s.withHistories(c, before, p.At)
	if c.QuorumLoss != nil {
		s.QuorumLoss = *c.QuorumLoss
	}
	if len(c.Recorded) > 0 {
		s.Groups = maps.Clone(s.Groups)
	}
	// order-free: each group is updated independently.
	for name, recorded := range c.Recorded {
		if g, exists := s.Groups[name]; exists {
			g.Recorded = recorded
			s.Groups[name] = g
		}
	}
	var events []Event
	for _, change := range c.Changes {
		if change.Transition == "" {
			continue
		}
		about := change.Incident.Subject
		s.Seq++
		events = append(events, Event{
			Seq: s.Seq, Time: p.At, By: p.By, Kind: string(CmdIncident), Reason: Reason{Rule: RuleIncident},
			Group: about.Group, Node: about.Node, Epoch: s.Groups[about.Group].Epoch, Incident: &change,
			InMaintenance: s.Maintenance.Covering(about.Group, about.Resource, about.Node) != nil,
		})
	}
	if len(events) > 0 {
		all := slices.Concat(s.Events, events)
		s.Events = all[max(0, len(all)-MaxEvents):]
	}
	return s, Result{}
}
