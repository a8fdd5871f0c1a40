package cluster

import (
	"maps"
	"slices"
	"strings"

	"hacluster/internal/core/catalog"
)

// OfflineItem is a group or a resource that an administrator has taken offline.
type OfflineItem struct {
	Group    string `json:"group"`
	Resource string `json:"resource,omitempty"` // Absent if the whole group is offline.
	Node     string `json:"node,omitempty"`     // Absent if the resource is offline on all nodes.
}

// String returns a description such as "resource tomcat of group web on n1".
func (o OfflineItem) String() string {
	text := Scope{Group: o.Group, Resource: o.Resource}.String()
	if o.Node != "" {
		text += " on " + o.Node
	}
	return text
}

// OfflineItems returns the groups and resources that should be offline, sorted by name.
func (s State) OfflineItems() (items []OfflineItem) {
	for _, name := range slices.Sorted(maps.Keys(s.Groups)) {
		g := s.Groups[name]
		if g.Offline {
			items = append(items, OfflineItem{Group: name})
		}
		for _, key := range slices.Sorted(maps.Keys(g.OfflineResources)) {
			resource, node, _ := strings.Cut(key, "@")
			items = append(items, OfflineItem{Group: name, Resource: resource, Node: node})
		}
	}
	return items
}

// Restoration is what a backup restores besides the configuration. It is part of ApplyConfig, so that no state exists
// in which a group is configured but not yet offline. A node would start the group in such a state.
type Restoration struct {
	// Offline lists everything that should be offline. All other groups and resources are brought online.
	Offline []OfflineItem `json:"offline,omitempty"`
	// Users are added unless their names exist. An existing user keeps the role, the certificate and the password.
	Users Users `json:"users,omitempty"`
}

// apply changes a state that already has the restored configuration.
func (r Restoration) apply(s State, p Proposal) (State, Result) {
	var res Result
	for _, item := range s.OfflineItems() {
		if slices.Contains(r.Offline, item) {
			continue
		}
		// A request for one node would be refused while the resource is offline on all nodes.
		item.Node = ""
		if s, res = s.withRestoredState(item, false, p); res.isRejected() {
			return s, res
		}
	}
	stillOffline := s.OfflineItems()
	for _, item := range r.Offline {
		if slices.Contains(stillOffline, item) {
			continue
		}
		if s, res = s.withRestoredState(item, true, p); res.isRejected() {
			return s, res
		}
	}
	users := writableCopy(r.Users)
	maps.Copy(users, s.Users)
	s.Users = users
	return s, Result{}
}

// withRestoredState takes an item offline or brings it online, with the same effects as an administrator's request.
func (s State) withRestoredState(item OfflineItem, offline bool, p Proposal) (State, Result) {
	word, rule := "online", RuleOnline
	if offline {
		word, rule = "offline", RuleOffline
	}
	p.Command = SetGroupAdmin{Group: item.Group, Resource: item.Resource, Node: item.Node, Offline: offline}
	p.Reason = Reason{Rule: rule, Message: catalog.New(catalog.StateRestored,
		"group", item.Group, "resource", item.Resource, "node", item.Node, "state", word)}
	return p.Command.apply(s, p)
}
