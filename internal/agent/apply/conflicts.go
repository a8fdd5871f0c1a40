package apply

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/vip"
)

// heldLocally marks a VIP that the responding member has itself. The cluster adopts such an address, no
// matter who added it.
const heldLocally = "mine"

// checkVIPConflicts refuses new VIPs that another machine uses. It allows addresses that the cluster already
// manages or that were added to a member manually.
func checkVIPConflicts(specs []vip.Spec, old config.Cluster, responses map[string]preflightResponse) error {
	var managed []netip.Addr
	for _, s := range VIPsOf(old) {
		managed = append(managed, s.Address.Addr())
	}
	var conflicts []string
	for i, s := range specs {
		holder := ""
		for _, a := range responses { // Any holder will do, but heldLocally takes precedence.
			if i < len(a.VIPHolders) && a.VIPHolders[i] != "" && holder != heldLocally {
				holder = a.VIPHolders[i]
			}
		}
		if holder != "" && holder != heldLocally && !slices.Contains(managed, s.Address.Addr()) {
			conflicts = append(conflicts, fmt.Sprintf("the virtual IP %s of group %s is already in use by %s", s.Address.Addr(),
				s.Group, holder))
		}
	}
	if conflicts == nil {
		return nil
	}
	return api.Errorf(api.CodeRefused, "choose an unused address, or remove the address from that machine first", "%s",
		strings.Join(conflicts, "; "))
}

// checkRunningUnits checks the new owner-only units that are already running. A new group starts on the node
// where its unit runs, so those nodes are returned by group, with a description for the reply. An exclusive
// unit is refused if its group is on another node, because it would run twice.
func checkRunningUnits(st cluster.State, old, next config.Cluster,
	responses map[string]preflightResponse) (runningOn map[string][]string, effects []string, err error) {
	runningOn = map[string][]string{}
	renames := config.DetectRenames(old, next)
	known := unitsOf(old)
	for _, g := range next.Groups {
		gs, exists := st.Groups[previousGroupName(renames, g.Name)]
		owner := gs.Owner
		for _, r := range g.Resources {
			unit := r.Spec.Unit
			if unit == "" || r.RunOn != cluster.RunOnOwner || slices.Contains(known, unit) {
				continue
			}
			name := text.ServiceName(unit)
			var activeOn []string
			for _, node := range slices.Sorted(maps.Keys(responses)) {
				if r.Exclusive && slices.Contains(responses[node].StoppingUnits, unit) {
					return nil, nil, api.Errorf(api.CodeRefused, "wait until the unit has stopped, then try again",
						"%s is still stopping on %s, so it could run on two nodes at the same time", name, node)
				}
				if slices.Contains(responses[node].ActiveUnits, unit) {
					activeOn = append(activeOn, node)
				}
			}
			others := slices.DeleteFunc(slices.Clone(activeOn), func(n string) bool { return n == owner })
			switch {
			case len(activeOn) == 0:
			case owner != "" && r.Exclusive && len(others) > 0:
				return nil, nil, api.Errorf(api.CodeRefused,
					fmt.Sprintf("first run `%s` on %s. If the unit is an alias of a unit that is already in a group, "+
						"use that unit's name instead",
						text.StopCommand(unit), strings.Join(others, " and ")),
					"%s is running on %s, but group %s is on %s, so the unit would run on two nodes at the same time", name, strings.Join(others, " and "),
					g.Name, owner)
			case exists: // Only a new group is placed where its unit runs.
			case len(activeOn) == 1:
				runningOn[g.Name] = append(runningOn[g.Name], activeOn...)
				effects = append(effects, fmt.Sprintf("%s keeps running on %s, which gets group %s", name, activeOn[0], g.Name))
			default:
				runningOn[g.Name] = append(runningOn[g.Name], activeOn...)
				effects = append(effects, fmt.Sprintf("%s runs on %s, and will be stopped on %s",
					name, strings.Join(activeOn, " and "), describeStandbys(st, g.PreferredOwners, activeOn)))
			}
		}
	}
	return runningOn, effects, nil
}

// describeStandbys names the nodes on which the unit of a new group will be stopped, if the preferred owner keeps it.
func describeStandbys(st cluster.State, preferred, activeOn []string) string {
	if len(preferred) == 0 || !slices.Contains(activeOn, preferred[0]) {
		return "the standby"
	}
	if admin := st.Nodes[preferred[0]].Admin; admin == cluster.AdminPaused || admin == cluster.AdminDrain {
		return "the standby"
	}
	return strings.Join(slices.DeleteFunc(slices.Clone(activeOn), func(n string) bool { return n == preferred[0] }), " and ")
}

// previousGroupName returns the name that a group of the new configuration has in the current one.
func previousGroupName(renames []cluster.Rename, group string) string {
	for _, r := range renames {
		if r.Resource == "" && r.To == group {
			return r.Group
		}
	}
	return group
}
