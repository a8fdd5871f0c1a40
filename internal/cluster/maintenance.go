package cluster

import (
	"slices"
	"time"
)

// Maintenance is a time during which the cluster leaves alone what an administrator works on: nothing that has failed
// is restarted, and no group moves because of it. The history says what would have been done. Leases end as always, and
// what an administrator orders is done.
type Maintenance struct {
	Scope
	Since  time.Time `json:"since"`          // wall clock of the proposer
	Until  time.Time `json:"until,omitzero"` // the same; zero: until an administrator ends it
	Reason string    `json:"reason,omitempty"`
	Event  uint64    `json:"event"` // the one that says that it began
}

// Scope is what a maintenance covers. Empty: the whole cluster.
type Scope struct {
	Node     string `json:"node,omitempty"` // what is on this node only
	Group    string `json:"group,omitempty"`
	Resource string `json:"resource,omitempty"` // of the group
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

// Maintenances are all that are in force, oldest first. They are never changed in place.
type Maintenances []Maintenance

// Of returns the one that covers a resource on a node; nil: none does. Without a resource it must cover all of the
// group, and without a node it must not be about one.
func (all Maintenances) Of(group, resource, node string) *Maintenance {
	for i := range all {
		m := &all[i]
		if (m.Node == "" || m.Node == node) && (m.Group == "" || m.Group == group) &&
			(m.Resource == "" || m.Resource == resource) {
			return m
		}
	}
	return nil
}

// Within returns one that covers any part of a group on a node; nil: none does. What fails after a move there may stay
// down, and nobody is told. So a move that can wait does not begin meanwhile.
func (all Maintenances) Within(group, node string) *Maintenance {
	for i, m := range all {
		if (m.Node == "" || m.Node == node) && (m.Group == "" || m.Group == group) {
			return &all[i]
		}
	}
	return nil
}

// keep drops the others, and adds more.
func (all Maintenances) keep(fits func(Maintenance) bool, more ...Maintenance) Maintenances {
	out := append(slices.DeleteFunc(slices.Clone(all), func(m Maintenance) bool { return !fits(m) }), more...)
	if len(out) == 0 {
		return nil
	}
	return out
}

// follow adapts them to a new configuration.
func (all Maintenances) follow(p Policy, renames []Rename) Maintenances {
	all = slices.Clone(all)
	for _, r := range renames {
		for i := range all {
			switch m := &all[i]; {
			case m.Group != r.Group:
			case r.Resource == "":
				m.Group = r.To
			case r.Resource == m.Resource:
				m.Resource = r.To
			}
		}
	}
	return all.keep(func(m Maintenance) bool {
		g, ok := p.Group(m.Group)
		if ok && m.Resource != "" {
			_, ok = g.Resource(m.Resource)
		}
		return ok || m.Group == ""
	})
}

// applyMaintenance begins a maintenance, or replaces one of the same scope.
func applyMaintenance(s State, c Command) (State, Result) {
	if c.Maintenance == nil {
		return s, refuse("maintenance of nothing")
	}
	m := *c.Maintenance
	if _, ok := s.Nodes[m.Node]; !ok && m.Node != "" {
		return s, refuse("node %s is not a member", m.Node)
	}
	if g, ok := s.Policy.Group(m.Group); m.Group != "" {
		if !ok {
			return s, refuse("group %s does not exist", m.Group)
		}
		if _, ok := g.Resource(m.Resource); !ok && m.Resource != "" {
			return s, refuse("group %s has no resource %s", m.Group, m.Resource)
		}
	}
	s = s.record(c, "", "")
	m.Since, m.Event = c.At, s.Seq
	s.Maintenance = s.Maintenance.keep(func(o Maintenance) bool { return o.Scope != m.Scope }, m)
	return s, Result{}
}

// applyMaintained ends the maintenance of a scope, or all of them.
func applyMaintained(s State, c Command) (State, Result) {
	if c.Maintenance == nil {
		return s, refuse("the end of which maintenance?")
	}
	before, scope := len(s.Maintenance), c.Maintenance.Scope
	s.Maintenance = s.Maintenance.keep(func(o Maintenance) bool { return scope != Scope{} && o.Scope != scope })
	if len(s.Maintenance) == before {
		return s, stale("%s is not in maintenance", scope)
	}
	return s.hope("maintenance has ended").record(c, "", ""), Result{}
}
