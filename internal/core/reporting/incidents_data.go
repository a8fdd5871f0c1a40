package reporting

import (
	"hacluster/internal/core/catalog"
)

// inspectDataLeftBehind finds the undeclared data on previous owners. It uses their incidents instead of their reports,
// because a previous owner may be down.
func (ins *inspector) inspectDataLeftBehind() {
	for _, data := range ins.snap.State.Incidents.Open {
		if data.Code != catalog.DataUndeclared || !data.IsActive() || data.Args["local"] == "" {
			continue
		}
		group, node := data.Subject.Group, data.Subject.Node
		gs, exists := ins.snap.State.Groups[group]
		if !exists || gs.Owner == node || ins.snap.Policy.RunsEverywhere(group) {
			continue
		}

		key := groupNodeKey(catalog.DataLeftBehind, group, node)
		switch {
		case gs.Owner == "":
			ins.keep(key)
		case gs.LastOwner == node, ins.active(key) != nil:
			ins.add(newFinding(key, catalog.Message{}, "to", gs.Owner, "local", data.Args["local"], "unpacked", data.Args["unpacked"],
				"examples", data.Args["examples"]))
		}
	}
}
