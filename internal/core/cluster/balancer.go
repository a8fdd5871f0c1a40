package cluster

import (
	"slices"

	"hacluster/internal/core/catalog"
)

// BalancerState is the replicated state for the load balancers in front of the cluster. The placement of groups does
// not depend on it.
type BalancerState struct {
	// Requests holds, by node, an administrator's request to take the node out of rotation.
	Requests map[string]BalancerRequest `json:"requests,omitempty"`
	// Disabled lists the members that the cluster has taken out of rotation or is about to. The cluster enables only
	// these again, and leaves alone the members that were disabled manually.
	Disabled []BalancerMember `json:"disabled,omitempty"`
}

// BalancerRequest says how an administrator wants a node taken out of rotation.
type BalancerRequest string

const (
	BalancerDrain   BalancerRequest = "drain"   // Existing sessions may continue for a limited time.
	BalancerDisable BalancerRequest = "disable" // The node gets no more requests.
)

// BalancerMember is one backend of one balancer on one web server.
type BalancerMember struct {
	Node     string `json:"node"` // the node that runs the backend
	Server   string `json:"server"`
	Balancer string `json:"balancer"`
	Name     string `json:"name"`
	// WasDisabled means that the member already got no new sessions before the cluster took it out of rotation, as a hot
	// spare does. The member returns to that state instead of becoming active.
	WasDisabled bool `json:"was_disabled,omitempty"`
}

// IsSame reports whether m and other identify the same member.
func (m BalancerMember) IsSame(other BalancerMember) bool {
	other.WasDisabled = m.WasDisabled
	return m == other
}

// WithRequest returns a copy of s with the request for a node. An empty request removes the node's entry.
func (s BalancerState) WithRequest(node string, request BalancerRequest) BalancerState {
	s.Requests = writableCopy(s.Requests)
	if request == "" {
		delete(s.Requests, node)
	} else {
		s.Requests[node] = request
	}
	if len(s.Requests) == 0 {
		s.Requests = nil
	}
	return s
}

// WithDisabled returns a copy of s in which the members are added to Disabled, or removed if disabled is false.
func (s BalancerState) WithDisabled(members []BalancerMember, disabled bool) BalancerState {
	isListed := func(m BalancerMember) bool { return slices.ContainsFunc(members, m.IsSame) }
	s.Disabled = slices.DeleteFunc(slices.Clone(s.Disabled), isListed)
	if disabled {
		s.Disabled = append(s.Disabled, members...)
	}
	if len(s.Disabled) == 0 {
		s.Disabled = nil
	}
	return s
}

// SetBalancerRequest stores an administrator's request for a node. An empty Request puts the node back into rotation.
type SetBalancerRequest struct {
	Node    string          `json:"node"`
	Request BalancerRequest `json:"request,omitempty"`
}

// Kind implements Command.
func (SetBalancerRequest) Kind() CommandKind { return CmdBalancer }

func (c SetBalancerRequest) subject() subject { return subject{node: c.Node} }

func (c SetBalancerRequest) apply(s State, p Proposal) (State, Result) {
	if _, ok := s.Nodes[c.Node]; !ok {
		return s, refuse(catalog.NoSuchNode, "node", c.Node)
	}
	if s.Balancing.Requests[c.Node] == c.Request {
		return s, alreadyApplied()
	}
	s.Balancing = s.Balancing.WithRequest(c.Node, c.Request)
	return s.withEvent(p), Result{}
}

// RecordBalancerMembers records that the cluster is about to disable some of a node's balancer members or, if Disabled
// is false, that it has enabled them again.
type RecordBalancerMembers struct {
	Node     string           `json:"node"`
	Members  []BalancerMember `json:"members"`
	Disabled bool             `json:"disabled,omitempty"`
}

// Kind implements Command.
func (RecordBalancerMembers) Kind() CommandKind { return CmdBalancerMembers }

func (c RecordBalancerMembers) subject() subject { return subject{node: c.Node} }

func (c RecordBalancerMembers) apply(s State, p Proposal) (State, Result) {
	next := s.Balancing.WithDisabled(c.Members, c.Disabled)
	if slices.Equal(next.Disabled, s.Balancing.Disabled) {
		return s, alreadyApplied()
	}
	s.Balancing = next
	return s.withEvent(p), Result{}
}
