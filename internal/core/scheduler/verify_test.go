package scheduler

import (
	"testing"

	"hacluster/internal/core/cluster"
)

// One of two applications is broken on the hot standbys, so its check from outside fails too.
func TestCrashFailsOverToStandbyWithOneBrokenApplication(t *testing.T) {
	fx := newIncidentFixture(t)
	for _, standby := range []string{"n2", "n3"} {
		fx.setService(standby, cluster.ResourceReport{State: cluster.StateOnline, Health: cluster.HealthImpaired,
			Symptom: cluster.SymptomErrors, FailedProbes: []string{"reports"}, HasWorked: true})
		fx.editReport(standby, func(r *cluster.GroupReport) { r.Ready = true })
	}
	fx.observe("n2", "n3", cluster.OutsideFailed)
	fx.observe("n3", "n2", cluster.OutsideFailed)
	fx.setService("n1", cluster.ResourceReport{State: cluster.StateFailed, Restart: cluster.RestartPending})
	if !fx.releasesGroup() {
		t.Error("the group waits for the restart on its owner")
	}
}
