package cluster

import (
	"maps"
	"slices"

	"hacluster/internal/core/catalog"
)

// InjectedFailure is a failure that an administrator requested as a test. The cluster reacts as to a real failure, but
// does not count the restart or the failover, and does not avoid the node afterwards.
type InjectedFailure struct {
	Resource string          `json:"resource"`
	Node     string          `json:"node"`
	Event    uint64          `json:"event"` // sequence number of the request's event
	Why      catalog.Message `json:"why"`   // includes who requested the test
}

// InjectedFailureOn returns the group's latest injected failure if it is for this resource and node, and otherwise the
// zero value.
func (g GroupState) InjectedFailureOn(resource, node string) InjectedFailure {
	f := g.InjectedFailure
	if f == nil || f.Resource != resource || f.Node != node {
		return InjectedFailure{}
	}
	return *f
}

// InjectFailure makes a resource fail on one node, as a test.
type InjectFailure struct {
	Group    string `json:"group"`
	Epoch    uint64 `json:"epoch"`
	Resource string `json:"resource"`
	Node     string `json:"node"`
}

// Kind implements Command.
func (InjectFailure) Kind() CommandKind { return CmdTest }

func (c InjectFailure) subject() subject {
	return subject{group: c.Group, epoch: c.Epoch, resource: c.Resource, node: c.Node}
}

func (c InjectFailure) apply(s State, p Proposal) (State, Result) {
	g, res := s.groupAt(c.Group, c.Epoch, PhaseOwned)
	if res.isRejected() {
		return s, res
	}
	if !s.Policy.hasResource(c.Group, c.Resource) {
		return s, refuse(catalog.NoSuchResource, "group", c.Group, "resource", c.Resource)
	}
	if _, ok := s.Nodes[c.Node]; !ok {
		return s, refuse(catalog.NoSuchNode, "node", c.Node)
	}
	s = s.withEvent(p)
	why := catalog.New(catalog.FailureInjected).With(p.Reason.Evidence...)
	g.InjectedFailure = &InjectedFailure{Resource: c.Resource, Node: c.Node, Event: s.Seq, Why: why}
	return s.withGroup(c.Group, g), Result{}
}

// RecordProven records that a probe has passed for the first time since it was configured. It adds no event.
type RecordProven struct {
	Group    string `json:"group"`
	Resource string `json:"resource"`
	// Marks identifies all probes of the resource that have passed so far.
	Marks []string `json:"proven,omitempty"`
}

// Kind implements Command.
func (RecordProven) Kind() CommandKind { return CmdProven }

func (c RecordProven) subject() subject { return subject{group: c.Group, resource: c.Resource} }

func (c RecordProven) apply(s State, p Proposal) (State, Result) {
	g, ok := s.Groups[c.Group]
	exists := ok && s.Policy.hasResource(c.Group, c.Resource)
	if !exists || slices.Equal(g.Proven[c.Resource], c.Marks) {
		return s, alreadyApplied()
	}
	// Rebuilding the map from the policy drops the entries of removed resources.
	policy, _ := s.Policy.Group(c.Group)
	proven := map[string][]string{}
	for _, res := range policy.Resources {
		if marks := g.Proven[res.Name]; marks != nil {
			proven[res.Name] = marks
		}
	}
	proven[c.Resource] = c.Marks
	g.Proven = proven
	return s.withGroup(c.Group, g), Result{}
}

// IsGroupDown reports whether the leader has found the group unavailable on its owner. Other nodes then expect no
// response from its virtual IPs, and do not take the silence for a failure of the network.
func (s State) IsGroupDown(group string) bool { return s.Groups[group].Down }

// MarkDown sets GroupState.Down for some groups. It adds no event.
type MarkDown struct {
	Groups map[string]bool `json:"groups"`
}

// Kind implements Command.
func (MarkDown) Kind() CommandKind { return CmdDown }

func (MarkDown) subject() subject { return subject{} }

func (c MarkDown) apply(s State, _ Proposal) (State, Result) {
	s.Groups = maps.Clone(s.Groups)
	// order-free: each group is updated independently.
	for name, isDown := range c.Groups {
		if g, exists := s.Groups[name]; exists {
			g.Down = isDown
			s.Groups[name] = g
		}
	}
	return s, Result{}
}
