package cluster

import (
	"slices"
	"time"

	"hacluster/internal/core/catalog"
)

// Maintenance is a period of maintenance mode. Within its scope, failed resources are not restarted and cause no
// failover, and the history records what would have been done. Leases still expire, and administrators' requests are
// still carried out.
type Maintenance struct {
	Scope // embedded to keep the JSON flat
	// Since and Until are wall-clock times of the proposer. If Until is zero, an administrator must end the period.
	Since  time.Time `json:"since"`
	Until  time.Time `json:"until,omitzero"`
	Reason string    `json:"reason,omitempty"`
	// ForRollingRun means that a rolling run has turned maintenance mode on, and will turn it off.
	ForRollingRun bool `json:"for_rolling_run,omitempty"`
	// Event is the sequence number of the event that marks the start.
	Event uint64 `json:"event"`
}

// Scope is what maintenance mode applies to. An empty field matches everything, so the zero Scope is the cluster.
type Scope struct {
	Node     string `json:"node,omitempty"`
	Group    string `json:"group,omitempty"`
	Resource string `json:"resource,omitempty"` // requires Group
}

func (s Scope) String() string {
	switch {
	case s.Node != "":
		return "node " + s.Node
	case s.Resource != "":
		return "resource " + s.Group + "/" + s.Resource
	case s.Group != "":
		return "group " + s.Group
	}
	return "the cluster"
}

// Flags returns the options with which `hactl maintenance off` selects the scope.
func (s Scope) Flags() string {
	switch {
	case s.Node != "":
		return "--node " + s.Node
	case s.Resource != "":
		return "--resource " + s.Group + "/" + s.Resource
	case s.Group != "":
		return "--group " + s.Group
	}
	return "--all"
}

// Describe returns a message about the scope. Its arguments include the subject, which the event of a command lacks.
func (s Scope) Describe(code catalog.Code, namesAndValues ...any) catalog.Message {
	return catalog.New(code, append([]any{"scope", s, "node", s.Node, "group", s.Group, "resource", s.Resource}, namesAndValues...)...)
}

// overlaps reports whether the scope includes any part of a group on a node.
func (s Scope) overlaps(group, node string) bool {
	nodeMatches := s.Node == "" || s.Node == node
	groupMatches := s.Group == "" || s.Group == group
	return nodeMatches && groupMatches
}

// Maintenances lists the current periods of maintenance mode, oldest first. It is never modified in place.
type Maintenances []Maintenance

// Covering returns the first entry that covers a resource on a node, or nil. If resource is empty, the entry must cover
// the whole group. If node is empty, it must cover all nodes.
func (all Maintenances) Covering(group, resource, node string) *Maintenance {
	for i := range all {
		m := &all[i]
		if m.overlaps(group, node) && (m.Resource == "" || m.Resource == resource) {
			return m
		}
	}
	return nil
}

// Overlapping returns the first entry that covers any part of a group on a node, or nil. Moves that can wait avoid such
// a node, because a resource that fails there stays down without a notification.
func (all Maintenances) Overlapping(group, node string) *Maintenance {
	for i := range all {
		if all[i].overlaps(group, node) {
			return &all[i]
		}
	}
	return nil
}

// without returns a copy without the matching entries, or nil if none remain.
func (all Maintenances) without(matches func(Maintenance) bool) Maintenances {
	out := slices.DeleteFunc(slices.Clone(all), matches)
	if len(out) == 0 {
		return nil
	}
	return out
}

func (all Maintenances) withoutScope(scope Scope) Maintenances {
	return all.without(func(m Maintenance) bool { return m.Scope == scope })
}

// with returns a copy in which m replaces any entry of the same scope.
func (all Maintenances) with(m Maintenance) Maintenances {
	return append(all.withoutScope(m.Scope), m)
}

// reconfigure applies the renames of a new configuration and drops the entries for removed groups and resources.
func (all Maintenances) reconfigure(policy Policy, renames []Rename) Maintenances {
	all = slices.Clone(all)
	for _, r := range renames {
		for i := range all {
			m := &all[i]
			if m.Group != r.Group {
				continue
			}
			switch r.Resource {
			case "":
				m.Group = r.To
			case m.Resource:
				m.Resource = r.To
			}
		}
	}
	return all.without(func(m Maintenance) bool { return m.checkConfigured(policy).isRejected() })
}

// checkConfigured refuses a scope that names a group or resource which the policy does not have.
func (s Scope) checkConfigured(policy Policy) Result {
	if s.Group == "" {
		return Result{}
	}
	if _, ok := policy.Group(s.Group); !ok {
		return refuse(catalog.NoSuchGroup, "group", s.Group)
	}
	if s.Resource != "" && !policy.hasResource(s.Group, s.Resource) {
		return refuse(catalog.NoSuchResource, "group", s.Group, "resource", s.Resource)
	}
	return Result{}
}

// StartMaintenance turns on maintenance mode. It replaces an existing period of the same scope.
type StartMaintenance struct {
	// Maintenance is the new period. Its fields Since and Event are set when the command is applied.
	Maintenance *Maintenance `json:"maintenance"`
}

// Kind implements Command.
func (StartMaintenance) Kind() CommandKind { return CmdMaintenance }

func (StartMaintenance) subject() subject { return subject{} }

func (c StartMaintenance) apply(s State, p Proposal) (State, Result) {
	if c.Maintenance == nil {
		return s, incomplete(c)
	}
	m := *c.Maintenance
	if _, isMember := s.Nodes[m.Node]; m.Node != "" && !isMember {
		return s, refuse(catalog.NoSuchNode, "node", m.Node)
	}
	if res := m.checkConfigured(s.Policy); res.isRejected() {
		return s, res
	}
	s = s.withEvent(p)
	m.Since = p.At
	m.Event = s.Seq
	s.Maintenance = s.Maintenance.with(m)
	return s, Result{}
}

// EndMaintenance turns off maintenance mode for one scope. The zero Scope turns it off everywhere.
type EndMaintenance struct {
	Scope Scope `json:"maintenance"`
}

// Kind implements Command.
func (EndMaintenance) Kind() CommandKind { return CmdEndMaintenance }

func (EndMaintenance) subject() subject { return subject{} }

func (c EndMaintenance) apply(s State, p Proposal) (State, Result) {
	var remaining Maintenances
	if c.Scope != (Scope{}) {
		remaining = s.Maintenance.withoutScope(c.Scope)
	}
	if len(remaining) == len(s.Maintenance) {
		return s, stale(catalog.NotInMaintenance, "scope", c.Scope)
	}
	s.Maintenance = remaining
	return s.withEvent(p), Result{}
}
