package cluster

import (
	"maps"
	"strings"
)

// An administrator can stop one resource: with hactl on all nodes or on one, or with systemctl on the node itself.
// This is respected, shown, and no failure. If a resource is kept offline on one node only, the group may run on
// another.

// ResourceOffline reports whether an administrator wants the resource offline on a node.
func (g GroupState) ResourceOffline(resource, node string) bool {
	return g.Resources[resource] || g.Resources[onNode(resource, node)]
}

// Needs reports whether the group is to serve, and does not without the resource.
func (g GroupState) Needs(p GroupPolicy, res ResourcePolicy) bool {
	return !g.Offline && !g.Resources[res.Name] && !p.Side(res)
}

// OnlineOrders counts how often an administrator has wanted the resource online on a node: each order cancels an
// earlier manual stop.
func (g GroupState) OnlineOrders(resource, node string) uint64 {
	return g.Orders[""] + g.Orders[resource] + g.Orders[onNode(resource, node)]
}

// onNode is the key of a resource on one node; names have no @.
func onNode(resource, node string) string { return resource + "@" + node }

// order applies an administrator's order about a resource (empty: all of the group) on a node (empty: on all).
func (g GroupState) order(resource, node string, offline bool) GroupState {
	key := resource
	if node != "" {
		key = onNode(resource, node)
	}
	if !offline {
		g.Orders = writable(g.Orders)
		g.Orders[key]++
	}
	if resource == "" {
		return g
	}
	g.Resources = writable(g.Resources)
	if offline {
		g.Resources[key] = true
		return g
	}
	maps.DeleteFunc(g.Resources, func(k string, _ bool) bool {
		return k == key || node == "" && strings.HasPrefix(k, resource+"@")
	})
	return g
}

// without drops the administrators' orders for a removed node: another machine may take its name.
func (g GroupState) without(node string) GroupState {
	g.Resources, g.Orders = maps.Clone(g.Resources), maps.Clone(g.Orders)
	maps.DeleteFunc(g.Resources, func(k string, _ bool) bool { return strings.HasSuffix(k, onNode("", node)) })
	maps.DeleteFunc(g.Orders, func(k string, _ uint64) bool { return strings.HasSuffix(k, onNode("", node)) })
	return g
}

// within forgets that resources are to be offline which the group no longer has: they would come back stopped.
func (g GroupState) within(p GroupPolicy) GroupState {
	g.Resources = maps.Clone(g.Resources)
	maps.DeleteFunc(g.Resources, func(k string, _ bool) bool {
		_, has := p.Resource(strings.Split(k, "@")[0])
		return !has
	})
	return g
}
