package cluster

import (
	"maps"
	"slices"
	"strings"

	"hacluster/internal/core/catalog"
)

// SetGroupAdmin takes a group or one of its resources offline, or brings it online, at an administrator's request.
// A resource that is offline for this reason has not failed.
type SetGroupAdmin struct {
	Group string `json:"group"`
	// Resource limits the request to one resource, and Node further limits it to one node.
	Resource string `json:"resource,omitempty"`
	Node     string `json:"node,omitempty"`
	Offline  bool   `json:"offline,omitempty"`
}

// Kind implements Command.
func (SetGroupAdmin) Kind() CommandKind { return CmdGroupAdmin }

func (c SetGroupAdmin) subject() subject {
	return subject{group: c.Group, resource: c.Resource, node: c.Node}
}

func (c SetGroupAdmin) apply(s State, p Proposal) (State, Result) {
	g, ok := s.Groups[c.Group]
	if !ok {
		return s, refuse(catalog.NoSuchGroup, "group", c.Group)
	}
	if c.Resource != "" {
		if !s.Policy.hasResource(c.Group, c.Resource) {
			return s, refuse(catalog.NoSuchResource, "group", c.Group, "resource", c.Resource)
		}
		if d := s.RunningDeployment(); d != nil && d.Group == c.Group && slices.Contains(d.StoppedResources(), c.Resource) {
			return s, refuse(catalog.DeployInProgress)
		}
		onlineOnOneNode := !c.Offline && c.Node != ""
		if onlineOnOneNode && g.OfflineResources[c.Resource] {
			return s, refuse(catalog.OfflineOnAllNodes, "resource", c.Resource)
		}
		g.OfflineResources = c.updateOfflineResources(g.OfflineResources)
	} else {
		g.Offline = c.Offline
		if g.Phase == PhaseUnowned {
			g.Trigger, g.Why, g.Since = TriggerOnline, p.Reason, p.At
			if c.Offline {
				g.Trigger = TriggerOffline
			}
		}
	}
	if !c.Offline {
		g.OnlineRequests = writableCopy(g.OnlineRequests)
		g.OnlineRequests[c.key()]++
		g = g.withoutBackoff()
	}
	return s.withGroup(c.Group, g).withOwnerEvent(p, g.Owner, g.Owner), Result{}
}

// key returns the request's key in GroupState.OfflineResources and GroupState.OnlineRequests.
func (c SetGroupAdmin) key() string {
	if c.Node == "" {
		return c.Resource
	}
	return resourceNodeKey(c.Resource, c.Node)
}

// updateOfflineResources applies the request to a copy of GroupState.OfflineResources.
func (c SetGroupAdmin) updateOfflineResources(offline map[string]bool) map[string]bool {
	offline = writableCopy(offline)
	switch {
	case c.Offline:
		offline[c.key()] = true
	case c.Node != "":
		delete(offline, c.key())
	default: // Online on all nodes also cancels the requests for single nodes.
		maps.DeleteFunc(offline, func(key string, _ bool) bool { return resourceOfKey(key) == c.Resource })
	}
	return offline
}

// resourceNodeKey returns the map key for a resource on one node. Names cannot contain "@".
func resourceNodeKey(resource, node string) string { return resource + "@" + node }

// resourceOfKey returns the resource in a key of the form RESOURCE or RESOURCE@NODE.
func resourceOfKey(key string) string {
	resource, _, _ := strings.Cut(key, "@")
	return resource
}

// IsResourceOffline reports whether the resource should be stopped on a node at an administrator's request.
func (g GroupState) IsResourceOffline(resource, node string) bool {
	return g.IsTakenOffline(resource, node) || g.ManualRestart.IsStopping(resource, node)
}

// IsTakenOffline reports whether an administrator took the resource offline on that node or on all nodes.
func (g GroupState) IsTakenOffline(resource, node string) bool {
	return g.OfflineResources[resource] || g.OfflineResources[resourceNodeKey(resource, node)]
}

// Needs reports whether the group should be available and requires the resource for that.
func (g GroupState) Needs(policy GroupPolicy, res ResourcePolicy) bool {
	return !g.Offline && !g.OfflineResources[res.Name] && !policy.IsOptional(res)
}

// OnlineRequestCount returns how many online requests have covered the resource on a node. When the count rises, the
// node starts the resource even if it was stopped manually, for example with systemctl.
func (g GroupState) OnlineRequestCount(resource, node string) uint64 {
	const wholeGroup = ""
	return g.OnlineRequests[wholeGroup] + g.OnlineRequests[resource] + g.OnlineRequests[resourceNodeKey(resource, node)]
}

// withoutRequestsForNode drops the requests for a removed node, because another machine may reuse its name.
func (g GroupState) withoutRequestsForNode(node string) GroupState {
	suffix := resourceNodeKey("", node)
	g.OfflineResources = maps.Clone(g.OfflineResources)
	maps.DeleteFunc(g.OfflineResources, func(key string, _ bool) bool { return strings.HasSuffix(key, suffix) })
	g.OnlineRequests = maps.Clone(g.OnlineRequests)
	maps.DeleteFunc(g.OnlineRequests, func(key string, _ uint64) bool { return strings.HasSuffix(key, suffix) })
	return g
}

// withoutRemovedResources drops the offline requests for resources that are no longer configured. Otherwise a resource
// that is added again later would not start.
func (g GroupState) withoutRemovedResources(policy GroupPolicy) GroupState {
	g.OfflineResources = maps.Clone(g.OfflineResources)
	maps.DeleteFunc(g.OfflineResources, func(key string, _ bool) bool {
		_, configured := policy.Resource(resourceOfKey(key))
		return !configured
	})
	return g
}
