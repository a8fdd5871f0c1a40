package longrun

import (
	"testing"
	"time"

	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident"
)

func TestRebootCostsWhatItCostsASingleServer(t *testing.T) {
	o := play(t, setup{standby: cold}, 10*minute, fault{reboot, first, 0, rebootTime})
	o.endsOn("n1").startsAtMost(1).isAvailableAfter(2 * minute).leavesNothingToClear()
}

func TestGroupWaitsFiveMinutesForARebootThatDoesNotEnd(t *testing.T) {
	faults := []fault{{reboot, first, 0, rebootTime}, {powerCut, first, 30 * time.Second, hour}}
	o := play(t, setup{standby: cold}, 4*minute, faults...).endsOn("")
	down, _ := o.state.Incidents.Latest(incident.Key{Code: catalog.GroupDown, Subject: incident.Subject{Group: groupName}})
	o.want(down.Notified && down.Cause.Code == catalog.WaitReboot, "the alert is %+v", down)

	o.runUntil(o.now + 6*minute)
	o.endsOn("n2").isAvailableAfter(6 * minute)
}
