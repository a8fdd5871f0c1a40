package cluster

import (
	"maps"
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// Recovery is everything that the recovery policy remembers about a group. The leader computes each new value, and
// sends it with a step (Release or OrderRestart) or on its own (RecordRecovery). The times are on its wall clock.
type Recovery struct {
	// Since is the beginning of the outage. It is zero again once the group has worked for a minute.
	Since time.Time `json:"since,omitzero"`
	// Failures holds, by node, the latest failure of the group there.
	Failures map[string]Failure `json:"failures,omitempty"`
	// HasRun means that the cold services have worked on the current owner.
	HasRun bool `json:"has_run,omitempty"`
	// Trial is set from a planned move until the group has first worked on its next owner, and the other nodes have
	// checked it there.
	Trial Trial `json:"trial,omitzero"`

	// StepAt is the time of the latest move or restart of the owner. The counters determine the backoff.
	StepAt  time.Time `json:"step_at,omitzero"`
	Moves   int       `json:"moves,omitempty"`   // away from a running service, to a better node
	Guesses int       `json:"guesses,omitempty"` // steps for a failing service
	Retries int       `json:"retries,omitempty"` // steps for a dead service

	// SharedProbes lists the owner's failed probes that the hot standbys also fail, or failed before they went away.
	// SharedUntil is when a standby last began to pass one of them.
	SharedProbes []string  `json:"shared_probes,omitempty"`
	SharedUntil  time.Time `json:"shared_until,omitzero"`

	// DependencyCheck identifies the latest request to check the external dependencies. See DependencyReport.
	DependencyCheck time.Time `json:"dependency_check,omitzero"`
	// Unreachable lists the dependencies to which the owner cannot connect, and ReturnedAt is when one last came back.
	Unreachable []string  `json:"unreachable,omitempty"`
	ReturnedAt  time.Time `json:"returned_at,omitzero"`
}

// A Trial is a planned move that can still be undone. Work on the previous owner begins only after it has ended.
type Trial struct {
	From string `json:"from,omitempty"`
	// FailedProbes lists the probes that already failed before the move, as RESOURCE/PROBE.
	FailedProbes []string `json:"failed_probes,omitempty"`
}

// A Failure describes how a group has failed on one node.
type Failure struct {
	Kind     FailureKind     `json:"kind"`
	Resource string          `json:"resource"`
	At       time.Time       `json:"at"`
	Why      catalog.Message `json:"why"`
	// BootID is the node's boot at that time. Fingerprint is its first GroupReport.Fingerprint afterwards, or "".
	BootID      string `json:"boot,omitempty"`
	Fingerprint string `json:"fingerprint,omitempty"`
	// Changed means that one of the two has changed during the outage, so the node is worth another attempt.
	Changed bool `json:"changed,omitempty"`
}

// FailureKind classifies a Failure.
type FailureKind string

const (
	FailedToStart     FailureKind = "start"       // A cold service has not worked since its start.
	FailedUnreachable FailureKind = "unreachable" // Other nodes could not use a cold group that passed its probes.
	FailedProbes      FailureKind = "probes"      // The service responded, but failed its probes.
	FailedStopped     FailureKind = "stopped"     // The service exited or hung.
)

// Persists reports whether the failure would probably occur again. Nothing can be probed on a cold standby, so the node
// is not ready until something shows otherwise.
func (f Failure) Persists() bool { return f.Kind == FailedToStart || f.Kind == FailedUnreachable }

func (f Failure) equal(o Failure) bool {
	return f.Kind == o.Kind && f.Resource == o.Resource && f.At.Equal(o.At) && f.Why.Equal(o.Why) &&
		f.BootID == o.BootID && f.Fingerprint == o.Fingerprint && f.Changed == o.Changed
}

// Equal reports whether two records have the same content.
func (r Recovery) Equal(o Recovery) bool {
	return r.Since.Equal(o.Since) &&
		maps.EqualFunc(r.Failures, o.Failures, Failure.equal) &&
		r.HasRun == o.HasRun &&
		r.Trial.From == o.Trial.From && slices.Equal(r.Trial.FailedProbes, o.Trial.FailedProbes) &&
		r.StepAt.Equal(o.StepAt) && r.Moves == o.Moves && r.Guesses == o.Guesses && r.Retries == o.Retries &&
		slices.Equal(r.SharedProbes, o.SharedProbes) && r.SharedUntil.Equal(o.SharedUntil) &&
		r.DependencyCheck.Equal(o.DependencyCheck) &&
		slices.Equal(r.Unreachable, o.Unreachable) && r.ReturnedAt.Equal(o.ReturnedAt)
}

// InOutage reports whether the group is failing or dead, or was so less than a minute ago.
func (r Recovery) InOutage() bool { return !r.Since.IsZero() }

// WasTried reports whether the group has failed on a node during the current outage.
func (r Recovery) WasTried(node string) bool {
	return r.InOutage() && !r.Failures[node].At.Before(r.Since)
}

// WithFailure returns a copy in which f is the latest failure on a node.
func (r Recovery) WithFailure(node string, f Failure) Recovery {
	r.Failures = writableCopy(r.Failures)
	r.Failures[node] = f
	return r
}

// WithoutFailure returns a copy without the failure on a node, or on all nodes if node is empty.
func (r Recovery) WithoutFailure(node string) Recovery {
	r.Failures = maps.Clone(r.Failures)
	maps.DeleteFunc(r.Failures, func(name string, _ Failure) bool { return node == "" || name == node })
	if len(r.Failures) == 0 {
		r.Failures = nil
	}
	return r
}

// HasPersistentFailure reports whether a failure keeps a node from being ready, or any node if node is empty.
func (r Recovery) HasPersistentFailure(node string) bool {
	// order-free: any match gives the same result.
	for name, f := range r.Failures {
		if (node == "" || name == node) && f.Persists() {
			return true
		}
	}
	return false
}

// withoutBackoff makes earlier steps stop counting, because an administrator has intervened.
func (g GroupState) withoutBackoff() GroupState {
	g.Failovers = nil
	g.Recovery.Moves, g.Recovery.Guesses, g.Recovery.Retries = 0, 0, 0
	return g
}

// withOwnershipEnded forgets what applies only to the current owner. next is the following owner, or "".
func (g GroupState) withOwnershipEnded(next string, now time.Time) GroupState {
	if g.Recovery.HasRun {
		g.LastRan = writableCopy(g.LastRan)
		g.LastRan[g.Owner] = now
	}
	g.Recovery.HasRun = false
	g.Recovery.Unreachable = nil
	if g.Offline {
		g.Recovery = Recovery{Failures: g.Recovery.Failures}
	}
	if next == g.Recovery.Trial.From {
		g.Recovery.Trial = Trial{}
	}

	// This is the attempt that a change has earned. The start itself may change the files again.
	if f, failed := g.Recovery.Failures[next]; failed {
		f.Fingerprint, f.Changed = "", false
		g.Recovery = g.Recovery.WithFailure(next, f)
	}
	return g
}

// withoutHistoryOn forgets how the group has fared on a removed node, whose name another machine may get.
func (g GroupState) withoutHistoryOn(node string) GroupState {
	g.Recovery = g.Recovery.WithoutFailure(node)
	g.LastRan = maps.Clone(g.LastRan)
	delete(g.LastRan, node)
	g.TakenFrom = maps.Clone(g.TakenFrom)
	delete(g.TakenFrom, node)
	return g
}

// RecordRecovery replaces the Recovery of a group with what the leader has observed. It adds no event.
type RecordRecovery struct {
	Group    string   `json:"group"`
	Epoch    uint64   `json:"epoch"`
	Recovery Recovery `json:"recovery"`
	// EndsRollback means that the node which caused the group's Rollback is a ready standby again.
	EndsRollback bool `json:"ends_rollback,omitempty"`
}

// Kind implements Command.
func (RecordRecovery) Kind() CommandKind { return CmdRecovery }

func (c RecordRecovery) subject() subject { return subject{group: c.Group, epoch: c.Epoch} }

func (c RecordRecovery) apply(s State, _ Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseOwned)
	if res.isRejected() {
		return s, res
	}
	g.Recovery = c.Recovery
	if c.EndsRollback {
		g.Rollback = nil
	}
	return s.withGroup(c.Group, g), Result{}
}

// A RestartOrder makes one node start resources again, once. The node first stops those that still fail their probes.
// The order also applies to a resource that has reached its restart limit or was stopped with the system's tools.
type RestartOrder struct {
	Number    uint64    `json:"number"` // increases with each order for the group
	Node      string    `json:"node"`
	Resources []string  `json:"resources"`
	Epoch     uint64    `json:"epoch"` // the order ends with this epoch, because the node may be the next owner
	At        time.Time `json:"at"`
}

// RestartOrderFor returns the number of the group's order if it is valid for this resource and node, and otherwise 0.
func (g GroupState) RestartOrderFor(resource, node string) uint64 {
	order := g.RestartOrder
	if order.Node != node || order.Epoch != g.Epoch || g.Phase == PhaseReleasing || !slices.Contains(order.Resources, resource) {
		return 0
	}
	return order.Number
}

// OrderRestart replaces the RestartOrder of a group.
type OrderRestart struct {
	Group     string   `json:"group"`
	Epoch     uint64   `json:"epoch"`
	Node      string   `json:"node"`
	Resources []string `json:"resources"`
	Recovery  Recovery `json:"recovery"`
}

// Kind implements Command.
func (OrderRestart) Kind() CommandKind { return CmdRestart }

func (c OrderRestart) subject() subject { return subject{group: c.Group, epoch: c.Epoch, node: c.Node} }

func (c OrderRestart) apply(s State, p Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseOwned, PhaseUnowned)
	if res.isRejected() {
		return s, res
	}
	g.RestartOrder = RestartOrder{Number: g.RestartOrder.Number + 1, Node: c.Node, Resources: c.Resources, Epoch: c.Epoch, At: p.At}
	g.Recovery = c.Recovery
	return s.withGroup(c.Group, g).withEvent(p), Result{}
}

// ClearFailure forgets the failure of a group on a node, or on all nodes if Node is empty.
type ClearFailure struct {
	Group string `json:"group"`
	Node  string `json:"node,omitempty"`
}

// Kind implements Command.
func (ClearFailure) Kind() CommandKind { return CmdClearFailure }

func (c ClearFailure) subject() subject { return subject{group: c.Group, node: c.Node} }

func (c ClearFailure) apply(s State, p Proposal) (State, Result) {
	g := s.Groups[c.Group]
	if !g.HasFailureToClear(c.Node) {
		return s, alreadyApplied()
	}
	g.Recovery = g.Recovery.WithoutFailure(c.Node)
	if g.Rollback.hasFailedOn(c.Node) {
		g.Rollback = nil
	}
	return s.withGroup(c.Group, g).withEvent(p), Result{}
}
