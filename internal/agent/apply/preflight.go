package apply

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/vip"
)

// preflightTimeout bounds the quick queries to the members, such as preflightRPC.
const preflightTimeout = 2 * time.Second

// preflightResult combines the members' responses about a new configuration.
type preflightResult struct {
	missingUnits      map[string]config.MissingUnit // units that no possible owner has
	unusableVIPs      map[netip.Prefix]string       // VIPs that no possible owner can hold, with the reason
	runningOn         map[string][]string           // nodes on which a group's service is already running, by group
	mirrorSources     map[string]string             // the value for cluster.ApplyConfig.MirrorSources
	movesToSource     bool                          // a group leaves its owner for one of mirrorSources
	warnings, effects []string
}

// runPreflight checks that the members have the networks, units and programs that next adds. A group that
// needs something that no possible owner has would be stopped and never start again. Such VIPs and units are
// returned in the result, so that the parser can report them with their line numbers. If only some owners are
// affected, the result has a warning.
func (l *Leader) runPreflight(ctx context.Context, st cluster.State,
	old, next config.Cluster) (out preflightResult, err error) {
	if err := checkExclusiveUnits(next); err != nil {
		return out, err
	}
	out.runningOn = map[string][]string{}
	specs := addedItems(VIPsOf(old), VIPsOf(next))
	units := addedItems(unitsOf(old), unitsOf(next))
	programs := addedItems(programsOf(old), programsOf(next))
	types := addedItems(requirementsOf(old), requirementsOf(next))
	if len(specs)+len(units)+len(programs)+len(types) == 0 {
		return out, nil
	}
	responses := l.sendPreflight(ctx, st, preflightRequest{Addresses: specs, Units: units, Programs: programs, Types: types,
		EveryNodeUnits: unitsRunningOn(next, cluster.RunOnEveryNode), AllUnits: unitsOf(next)})
	owners, err := respondingOwners(st, next, units, responses)
	if err != nil {
		return out, err
	}
	if out.warnings, err = checkTypes(next, types, owners, responses); err != nil {
		return out, err
	}
	if err := cmp.Or(checkUnitsManageable(owners, responses), checkUnitDependencies(next, owners, responses)); err != nil {
		return out, err
	}
	if err := checkVIPConflicts(specs, old, responses); err != nil {
		return out, err
	}
	if out.runningOn, out.effects, err = checkRunningUnits(st, old, next, responses); err != nil {
		return out, err
	}
	var vipWarnings, unitWarnings []string
	out.unusableVIPs, vipWarnings = findUnusableVIPs(specs, owners, responses)
	out.missingUnits, unitWarnings = findMissingUnits(next, owners, responses)
	out.warnings = slices.Concat(out.warnings, vipWarnings, unitWarnings, warnUnusablePrograms(next, owners, responses))
	return out, nil
}

// findUnusableVIPs returns the VIPs that no possible owner of their group can hold, with the reason, and warnings for
// the VIPs that only some owners cannot hold. owners has the responding possible owners of each group.
func findUnusableVIPs(specs []vip.Spec, owners map[string][]string,
	responses map[string]preflightResponse) (unusable map[netip.Prefix]string, warnings []string) {
	unusable = map[netip.Prefix]string{}
	for i, s := range specs {
		var reasons, nodes []string
		problem := ""
		for _, node := range owners[s.Group] {
			if errs := responses[node].VIPErrors; i < len(errs) && errs[i] != "" {
				reasons = append(reasons, "node "+node+": "+errs[i])
				nodes = append(nodes, node)
				problem = cmp.Or(problem, errs[i])
			}
		}
		switch {
		case len(reasons) == 0:
		case len(reasons) == len(owners[s.Group]):
			unusable[s.Address] = problem + " on " + strings.Join(nodes, " and ")
		default:
			warnings = append(warnings, fmt.Sprintf("group %s cannot run on all of its possible owners: %s", s.Group,
				strings.Join(reasons, "; ")))
		}
	}
	return unusable, warnings
}

// respondingOwners returns the possible owners that have responded, by group. It returns an error if no node
// has responded for a running group that gets a new unit. A misspelled unit must not be accepted just because
// the standby is down or the machines are busy.
func respondingOwners(st cluster.State, next config.Cluster, newUnits []string,
	responses map[string]preflightResponse) (map[string][]string, error) {
	owners := map[string][]string{}
	for _, g := range next.Policy().Groups {
		for _, node := range st.PossibleOwners(g) {
			if a, ok := responses[node]; ok && !a.TimedOut {
				owners[g.Name] = append(owners[g.Name], node)
			}
		}
	}
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			if owners[g.Name] == nil && st.Groups[g.Name].Owner != "" && slices.Contains(newUnits, r.Spec.Unit) {
				return nil, api.Errorf(api.CodeRefused,
					"nothing was changed. Try again, and run `hactl status` if the error persists",
					"no possible owner of group %s responded in time, so it is unknown whether unit %s is installed", g.Name, r.Spec.Unit)
			}
		}
	}
	return owners, nil
}

// addedItems returns the items of next that are not in old. It modifies next.
func addedItems[T comparable](old, next []T) []T {
	return slices.DeleteFunc(next, func(t T) bool { return slices.Contains(old, t) })
}

// VIPsOf returns the virtual IPs of all groups in a configuration.
func VIPsOf(c config.Cluster) (out []vip.Spec) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.ResourcePolicy.Address {
				out = append(out, vip.Spec{Group: g.Name, Resource: r.Name, Address: r.Spec.Address,
					Interface: r.Spec.Interface, NoARP: r.Spec.NoARP})
			}
		}
	}
	return out
}

// sendPreflight sends req to all members and returns the responses by node.
func (l *Leader) sendPreflight(ctx context.Context, st cluster.State, req preflightRequest) map[string]preflightResponse {
	requests := map[string]preflightRequest{}
	for name, node := range st.Nodes {
		if node.Role == cluster.RoleMember {
			requests[name] = req
		}
	}
	return callNodes(ctx, l, requests, preflightRPC, l.Self.handlePreflight, preflightTimeout)
}
