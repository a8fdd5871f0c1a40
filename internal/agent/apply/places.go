package apply

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"hacluster/internal/api"
	"hacluster/internal/cluster"
	"hacluster/internal/config"
	"hacluster/vip"
)

// preflightTimeout bounds the question to the members which addresses and units of a new configuration they can carry.
const preflightTimeout = 2 * time.Second

// preflightResult are the members' answers about a new configuration.
type preflightResult struct {
	missingUnits      map[string]config.MissingUnit // units that no possible owner has
	unusableVIPs      map[netip.Prefix]string       // addresses that none can carry, and why
	runningOn         map[string][]string           // by new group, where its service runs already
	warnings, effects []string
}

// runPreflight refuses a configuration with an address that no possible owner can carry, or with a systemd unit that
// none has: its group would be stopped and never start again. If only some owners cannot, that is a warning. What is in
// force already is not asked about.
func (l *Leader) runPreflight(ctx context.Context, st cluster.State,
	old, next config.Cluster) (out preflightResult, err error) {
	if err := checkExclusiveUnits(next); err != nil {
		return out, err
	}
	out.runningOn = map[string][]string{}
	specs, units := addedItems(VIPsOf(old), VIPsOf(next)), addedItems(unitsOf(old), unitsOf(next))
	programs, types := addedItems(programsOf(old), programsOf(next)), addedItems(requirementsOf(old), requirementsOf(next))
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
	out.unusableVIPs = map[netip.Prefix]string{}
	for i, s := range specs {
		var no, nodes []string
		for _, node := range owners[s.Group] {
			if answers := responses[node].VIPErrors; i < len(answers) && answers[i] != "" {
				no, nodes = append(no, node+": "+answers[i]), append(nodes, node)
			}
		}
		switch {
		case len(no) == 0:
		case len(no) == len(owners[s.Group]):
			_, why, _ := strings.Cut(no[0], vip.ErrNoInterface.Error()+": ")
			why, _, _ = strings.Cut(why, ";") // the rest names the interfaces of one node
			out.unusableVIPs[s.Address] = fmt.Sprintf("%s on %s", cmp.Or(why, no[0]), strings.Join(nodes, " and "))
		default:
			out.warnings = append(out.warnings, fmt.Sprintf("group %s cannot move to every node: %s", s.Group,
				strings.Join(no, "; ")))
		}
	}
	absent, more := findMissingUnits(next, owners, responses)
	out.missingUnits, out.warnings = absent, append(out.warnings, more...)
	out.warnings = append(out.warnings, warnUnusablePrograms(next, owners, responses)...)
	return out, nil
}

// respondingOwners returns by group the possible owners that have answered. Silence is no consent: a mistyped unit must not
// pass because the standby is being patched, or because the machines are busy.
func respondingOwners(st cluster.State, next config.Cluster, newUnits []string,
	responses map[string]preflightResponse) (map[string][]string, error) {
	owners := map[string][]string{}
	for _, g := range next.Policy().Groups {
		for _, node := range st.PossibleOwners(g) {
			//safeguard:apply-silence
			if a, ok := responses[node]; ok && !a.TimedOut {
				owners[g.Name] = append(owners[g.Name], node)
			}
		}
	}
	for _, g := range next.Groups {
		for _, r := range g.Resources {
			if owners[g.Name] == nil && st.Groups[g.Name].Owner != "" && slices.Contains(newUnits, r.Spec.Unit) {
				return nil, api.Errorf(api.CodeRefused, "nothing was changed; apply it again, and see `hactl status` if this stays",
					"no node of group %s has said in time whether it has the unit %s", g.Name, r.Spec.Unit)
			}
		}
	}
	return owners, nil
}

// addedItems are those of next that are not in old.
func addedItems[T comparable](old, next []T) []T {
	return slices.DeleteFunc(next, func(t T) bool { return slices.Contains(old, t) })
}

// VIPsOf lists the floating addresses of a configuration.
func VIPsOf(c config.Cluster) (out []vip.Spec) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.ResourcePolicy.Address {
				out = append(out, vip.Spec{Group: g.Name, Resource: r.Name, Address: r.Spec.Address, Interface: r.Spec.Interface})
			}
		}
	}
	return out
}

// sendPreflight asks every member for its prospect.
func (l *Leader) sendPreflight(ctx context.Context, st cluster.State, req preflightRequest) map[string]preflightResponse {
	requests := map[string]preflightRequest{}
	for name, node := range st.Nodes {
		if node.Role == cluster.RoleMember {
			requests[name] = req
		}
	}
	return callNodes(ctx, l, requests, preflightRPC, l.Self.handlePreflight, preflightTimeout)
}
