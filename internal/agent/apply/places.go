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

// placesWait bounds the question to the members which addresses and units of a new configuration they can carry.
const placesWait = 2 * time.Second

// prospects are the members' answers about a new configuration.
type prospects struct {
	absent            map[string]config.MissingUnit // units that no possible owner has
	unplaced          map[netip.Prefix]string       // addresses that none can carry, and why
	found             map[string][]string           // by new group, where its service runs already
	warnings, effects []string
}

// checkPlaces refuses a configuration with an address that no possible owner can carry, or with a systemd unit that
// none has: its group would be stopped and never start again. If only some owners cannot, that is a warning. What is in
// force already is not asked about.
func (l *Leader) checkPlaces(ctx context.Context, st cluster.State,
	old, next config.Cluster) (out prospects, err error) {
	if err := checkExclusive(next); err != nil {
		return out, err
	}
	out.found = map[string][]string{}
	specs, units := added(AddressesOf(old), AddressesOf(next)), added(unitsOf(old), unitsOf(next))
	programs, types := added(programsOf(old), programsOf(next)), added(requirementsOf(old), requirementsOf(next))
	if len(specs)+len(units)+len(programs)+len(types) == 0 {
		return out, nil
	}
	said := l.askMembers(ctx, st, needs{Addresses: specs, Units: units, Programs: programs, Types: types,
		Standing: unitsOn(next, cluster.RunOnEveryNode), AllUnits: unitsOf(next)})
	owners, err := answering(st, next, units, said)
	if err != nil {
		return out, err
	}
	if out.warnings, err = checkTypes(next, types, owners, said); err != nil {
		return out, err
	}
	if err := cmp.Or(checkHollow(owners, said), checkPulls(next, owners, said)); err != nil {
		return out, err
	}
	if err := checkTaken(specs, old, said); err != nil {
		return out, err
	}
	if out.found, out.effects, err = checkRunning(st, old, next, said); err != nil {
		return out, err
	}
	out.unplaced = map[netip.Prefix]string{}
	for i, s := range specs {
		var no, nodes []string
		for _, node := range owners[s.Group] {
			if answers := said[node].Places; i < len(answers) && answers[i] != "" {
				no, nodes = append(no, node+": "+answers[i]), append(nodes, node)
			}
		}
		switch {
		case len(no) == 0:
		case len(no) == len(owners[s.Group]):
			_, why, _ := strings.Cut(no[0], vip.ErrNoInterface.Error()+": ")
			why, _, _ = strings.Cut(why, ";") // the rest names the interfaces of one node
			out.unplaced[s.Address] = fmt.Sprintf("%s on %s", cmp.Or(why, no[0]), strings.Join(nodes, " and "))
		default:
			out.warnings = append(out.warnings, fmt.Sprintf("group %s cannot move to every node: %s", s.Group,
				strings.Join(no, "; ")))
		}
	}
	absent, more := lackingUnits(next, owners, said)
	out.absent, out.warnings = absent, append(out.warnings, more...)
	out.warnings = append(out.warnings, lackingPrograms(next, owners, said)...)
	return out, nil
}

// answering returns by group the possible owners that have answered. Silence is no consent: a mistyped unit must not
// pass because the standby is being patched, or because the machines are busy.
func answering(st cluster.State, next config.Cluster, newUnits []string,
	said map[string]lacks) (map[string][]string, error) {
	owners := map[string][]string{}
	for _, g := range next.Policy().Groups {
		for _, node := range st.PossibleOwners(g) {
			//safeguard:apply-silence
			if a, ok := said[node]; ok && !a.Late {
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

// added are those of next that are not in old.
func added[T comparable](old, next []T) []T {
	return slices.DeleteFunc(next, func(t T) bool { return slices.Contains(old, t) })
}

// AddressesOf lists the floating addresses of a configuration.
func AddressesOf(c config.Cluster) (out []vip.Spec) {
	for _, g := range c.Groups {
		for _, r := range g.Resources {
			if r.ResourcePolicy.Address {
				out = append(out, vip.Spec{Group: g.Name, Resource: r.Name, Address: r.Spec.Address, Interface: r.Spec.Interface})
			}
		}
	}
	return out
}

// askMembers asks every member for its prospect.
func (l *Leader) askMembers(ctx context.Context, st cluster.State, q needs) map[string]lacks {
	ask := map[string]needs{}
	for name, node := range st.Nodes {
		if node.Role == cluster.RoleMember {
			ask[name] = q
		}
	}
	return askEach(ctx, l, ask, askNeeds, l.Self.prospect, placesWait)
}
