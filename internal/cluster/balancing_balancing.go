// This file is the part of the replicated state for the web servers in front of the cluster: which nodes are to
// get no requests. No decision about groups reads it. It is pure, as package placement is.

package cluster

import (
	"maps"
	"slices"
)

// StateOfBalancing is what web servers are to do with the nodes, besides what follows from the state of the nodes themselves.
type StateOfBalancing struct {
	// by node: an administrator wants its members to get no requests, whatever else the node does
	Orders map[string]OrderOfBalancing `json:"orders,omitempty"`
	// members that the cluster has taken out, or is about to: only these it puts back
	Taken []Member `json:"taken,omitempty"`
}

// OrderOfBalancing is what an administrator wants of the members of a node.
type OrderOfBalancing string

const (
	DrainOfBalancing OrderOfBalancing = "drain"   // sessions go on for a while, then nothing is sent to them
	Disable          OrderOfBalancing = "disable" // nothing is sent to them from now on
)

// Member is a member of a balancer of one web server.
type Member struct {
	Node     string `json:"node"` // whose service it is
	Server   string `json:"server"`
	Balancer string `json:"balancer"`
	Name     string `json:"name"`
}

// Ordered is the state after an order for a node; empty: the order for it has ended.
func (s StateOfBalancing) Ordered(node string, o OrderOfBalancing) StateOfBalancing {
	s.Orders = maps.Clone(s.Orders)
	switch {
	case o == "":
		delete(s.Orders, node)
	case s.Orders == nil:
		s.Orders = map[string]OrderOfBalancing{node: o}
	default:
		s.Orders[node] = o
	}
	if len(s.Orders) == 0 {
		s.Orders = nil
	}
	return s
}

// Noted is the state after members were taken out or, with out false, put back.
func (s StateOfBalancing) Noted(all []Member, out bool) StateOfBalancing {
	s.Taken = slices.DeleteFunc(slices.Clone(s.Taken), func(m Member) bool { return slices.Contains(all, m) })
	if out {
		s.Taken = append(s.Taken, all...)
	}
	if len(s.Taken) == 0 {
		s.Taken = nil
	}
	return s
}
