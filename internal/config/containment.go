package config

// Uncontained says why a node could not kill an exclusive service, and what to do.
type Uncontained struct {
	Node, Cause, Remedy string
}

// checkContained reports the exclusive units whose service a possible owner could not kill.
func checkContained(groups []*parsedGroup, uncontained map[ResourceID]Uncontained) {
	for _, p := range groups {
		for _, r := range p.resources {
			if u, ok := uncontained[ResourceID{p.group.Name, r.resource.Name}]; ok {
				r.table.Errorf("unit", u.Remedy, "on %s, %s", u.Node, u.Cause)
			}
		}
	}
}
