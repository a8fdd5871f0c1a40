package agent

import (
	"errors"
	"slices"

	"hacluster/internal/base/proc"
	"hacluster/internal/core/cluster"
	"hacluster/vip/hold"
)

// testAbilities finds out what this node can do. It tries each feature, because the version of a kernel says little:
// distributions add features to old kernels and turn them off in new ones.
func (n *Node) testAbilities() (list cluster.Abilities) {
	if n.id.Role == cluster.RoleWitness {
		return nil
	}
	record := func(name cluster.Ability, err error) {
		test := cluster.AbilityTest{Name: name}
		if err != nil {
			test.Error = err.Error()
			n.log.Info("this node lacks an ability", "ability", name, "err", err)
		}
		list = append(list, test)
	}

	var unsupervised error
	if n.opts.Supervisor == nil {
		unsupervised = errors.New("had is running without its supervisor (had run --alone)")
	}
	record(cluster.AbilitySupervisor, unsupervised)
	record(cluster.AbilityFreeze, proc.CheckFreezer())
	record(cluster.AbilityReset, n.stack.Conns.ResetSupported())
	record(cluster.AbilityDrain, n.stack.Forwarder.Supported())
	record(cluster.AbilityHold, hold.Supported())
	return list
}

// addAbilities adds the results of testAbilities to a report, together with the current state of the nftables filter,
// which can stop working at any time.
func (r *reconciler) addAbilities(report *cluster.Report) {
	filter := cluster.AbilityTest{Name: cluster.AbilityFilter}
	ownLease, caveats := r.timing.OwnLease()
	if usable, why := r.vips.filter.IsUsable(); !usable {
		filter.Error = why + caveats
	}
	report.Bound = ownLease
	report.Abilities = slices.Concat(cluster.Abilities{filter}, r.abilities)
}
