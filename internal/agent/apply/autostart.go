package apply

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/text"
	"hacluster/internal/config"
	"hacluster/internal/core/cluster"
	"hacluster/internal/manage/api"
	"hacluster/internal/peer/transport"
	"hacluster/resources/driver"
)

// disableUnitsRPC disables the start of units at boot. The response has the error of each unit, or "".
var disableUnitsRPC = transport.Method[[]string, map[string]string]{Name: "disable-units"}

// disableUnitTimeout allows for a reload of systemd on a busy machine.
const disableUnitTimeout = 10 * time.Second

// checkUnitToDisable ensures that a request can disable only a unit that the cluster will start instead.
func checkUnitToDisable(unit string, next config.Cluster) error {
	if slices.Contains(unitsOf(next), unit) {
		return nil
	}
	return api.Errorf(api.CodeInvalid, "add a resource for the unit, or remove it from disable_units",
		"cannot disable %s: no resource of the configuration uses this unit", unit)
}

// disableUnits disables the start of units at boot on every member, and adds the result to reply. It runs after the
// configuration has been committed, so that a refused configuration leaves the units enabled. A failure is only a warning,
// because the status keeps reporting an exclusive unit that is enabled.
func (l *Leader) disableUnits(ctx context.Context, st cluster.State, units []string, dryRun bool, reply *api.Reply) {
	// One request carries all units. A leader that has just become an owner soon transfers the leadership, and the members
	// would then refuse a second request.
	members := st.PossibleOwners(cluster.GroupPolicy{})
	requests := map[string][]string{}
	for _, node := range members {
		requests[node] = units
	}
	var responses map[string]map[string]string
	if !dryRun {
		responses = callNodes(ctx, l, requests, disableUnitsRPC, l.Self.disableUnits, time.Duration(len(units))*disableUnitTimeout)
	}

	var disabled []string
	for _, unit := range units {
		hasFailed := false
		for _, node := range members {
			failure, responded := responses[node][unit]
			if dryRun || responded && failure == "" {
				continue
			}
			hasFailed = true
			reply.Warnings = append(reply.Warnings, fmt.Sprintf("failed to disable the start of %s at boot on %s: %s. "+
				"On that node, run `%s`, and make sure that no other unit starts the service",
				unit, node, cmp.Or(failure, "the node did not respond"), text.ManualStartupCommand(unit)))
		}
		if !hasFailed {
			disabled = append(disabled, unit)
		}
	}
	if len(disabled) > 0 {
		reply.Effects = append(reply.Effects, "from now on, the cluster starts and stops "+strings.Join(disabled, " and ")+", also at boot")
	}
}

// disableUnits handles disableUnitsRPC.
func (m *Member) disableUnits(ctx context.Context, units []string) map[string]string {
	ctx, cancel := context.WithTimeout(ctx, time.Duration(len(units))*disableUnitTimeout-time.Second)
	defer cancel()

	failures := map[string]string{}
	for _, unit := range units {
		if err := driver.DisableUnit(ctx, unit); err != nil {
			failures[unit] = err.Error()
			continue
		}
		failures[unit] = ""
		m.Log.Info("disabled the start of a unit at boot", "unit", unit)
	}
	return failures
}
