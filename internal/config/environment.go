package config

import (
	"fmt"
	"net/netip"
	"path"
	"strings"

	"hacluster/internal/base/text"
	"hacluster/internal/core/lease"
	"hacluster/resources"
)

// Environment holds the facts about the running cluster against which ParseCluster validates a file. With the
// zero value, the file is validated on its own.
type Environment struct {
	Members         []string
	Witnesses       []string
	NodeAddresses   map[netip.Addr]string                   // node names by cluster address
	MissingUnits    map[string]MissingUnit                  // units that are not installed on any possible owner
	UnusableVIPs    map[netip.Prefix]string                 // VIPs that no possible owner can add, with the reason
	AgentErrors     map[ResourceID][]resources.AgentProblem // OCF agent errors found on every possible owner
	WithoutWatchdog []string                                // members that have no watchdog
	// Uncontained lists the exclusive units whose service a possible owner could not kill.
	Uncontained map[ResourceID]Uncontained
	// LeaseEnforcement is the layer that lease_enforcement = "auto" selected when the configuration was applied. Empty
	// means the address lifetime.
	LeaseEnforcement lease.Layer
	// AlreadyApplied skips the checks that an older version may not have had, so that the current
	// configuration stays readable after an upgrade.
	AlreadyApplied     bool
	AllowHiddenSecrets bool // accept placeholders, which the leader will replace using RevealSecrets
}

// MissingUnit lists the nodes on which a systemd unit was not found.
type MissingUnit struct {
	Nodes   []string
	Nearest string // the most similar unit on those nodes; may be empty
}

// checkUnitsInstalled rejects units that are not installed on any possible owner.
func checkUnitsInstalled(groups []*parsedGroup, missing map[string]MissingUnit) {
	for _, p := range groups {
		for _, r := range p.resources {
			a, ok := missing[r.resource.Spec.Unit]
			if !ok {
				continue
			}
			hint := "install the unit before you apply this file"
			if a.Nearest != "" {
				hint = fmt.Sprintf("did you mean %q?", a.Nearest)
			}
			r.table.Errorf("unit", hint, "unit %s is not installed on %s", text.ServiceName(r.resource.Spec.Unit), strings.Join(a.Nodes, " and "))
		}
	}
}

// checkVIPsUsable rejects VIPs that no possible owner can add to an interface.
func checkVIPsUsable(groups []*parsedGroup, unusable map[netip.Prefix]string) {
	for _, p := range groups {
		for _, r := range p.resources {
			if why, ok := unusable[r.resource.Spec.Address]; ok && r.resource.Spec.Address.IsValid() {
				r.table.Errorf("address", `correct the address or the key "interface"`, "no node can use the virtual IP %s: %s",
					r.resource.Spec.Address, why)
			}
		}
	}
}

// Uncontained explains why a node would be unable to kill an exclusive service, and how to fix that.
type Uncontained struct {
	Node, Cause, Remedy string
}

// checkContained rejects exclusive units whose service a possible owner would be unable to kill.
func checkContained(groups []*parsedGroup, uncontained map[ResourceID]Uncontained) {
	for _, p := range groups {
		for _, r := range p.resources {
			if u, ok := uncontained[ResourceID{Group: p.group.Name, Resource: r.resource.Name}]; ok {
				r.table.Errorf("unit", u.Remedy, "on %s, %s", u.Node, u.Cause)
			}
		}
	}
}

// NearestUnit returns the systemd unit that is most similar to name, or "" when none is similar.
func NearestUnit(name string, units []string) string {
	kind := path.Ext(name)
	var stems []string
	for _, u := range units {
		if stem, same := strings.CutSuffix(u, kind); same {
			stems = append(stems, stem)
		}
	}
	if n := text.ClosestMatch(strings.TrimSuffix(name, kind), stems); n != "" {
		return n + kind
	}
	return ""
}
