package longrun

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
)

// Each member notices the return at its own next attempt.
func TestDatabaseReturnsAfterFailedStart(t *testing.T) {
	for _, last := range []memberSet{first, second} {
		o := play(t, setup{standby: cold, namesDatabase: true, deployNeedsDatabase: true}, 10*minute,
			fault{databaseDown, both &^ last, 0, 100 * time.Second}, fault{databaseDown, last, 0, 106 * time.Second},
			fault{crash, first, time.Second, 0}).
			endsOn("n1").startsAtMost(2).isAvailableAfter(3 * minute)
		for _, e := range o.state.Events {
			isBlame := e.Incident != nil && e.Incident.Incident.Cause.Contains(catalog.DependencyCutOff)
			o.want(!isBlame, "a member is blamed: %+v", e.Incident)
		}
		o.leavesNothingToClear()
	}
}

func TestListedDatabaseAlertsAlthoughProbesPass(t *testing.T) {
	for on, cause := range map[memberSet]catalog.Code{both: catalog.DependencyDown, first: catalog.OnlyOwnerCutOff} {
		hotAndCold(t, setup{namesDatabase: true, hidesErrors: true}, func(t *testing.T, s setup) {
			o := play(t, s, minute, fault{databaseDown, on, 0, 40 * minute}).alerts()
			for _, in := range o.state.Incidents.Active() {
				o.want(in.Code == catalog.DependencyUnreachable && in.Cause.Code == cause, "%s: %s", in.Code, in.Cause)
			}
			o.runUntil(warmUp + 42*minute)
			o.want(o.moves == 0, "the group has moved").startsAtMost(0).leavesNothingToClear()
		})
	}
}

func TestShortRestartOfDatabaseRaisesNoAlert(t *testing.T) {
	o := play(t, setup{standby: cold, namesDatabase: true, hidesErrors: true}, 0, fault{databaseDown, both, time.Second, 15 * time.Second})
	for range 60 {
		o.runUntil(o.now + time.Second)
		o.want(len(o.activeAlerts()) == 0, "alerts: %v", o.activeAlerts())
	}
}
