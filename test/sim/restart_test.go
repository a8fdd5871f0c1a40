package sim

import (
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/core/cluster"
)

// The standby is restarted to find out whether that helps, but the owner keeps its sessions.
func TestDatabaseOutageRestartsOnlyTheStandby(t *testing.T) {
	for length, wantRestart := range map[time.Duration]bool{2 * time.Minute: false, 8 * time.Minute: true} {
		p := newPair(t, cluster.StandbyHot, false)
		service := p.world.resourceIndex("g1", "service")
		owner, standby, began := p.owner(), p.standby(), p.world.now
		p.setDependencyFailure(health.Wrong)
		p.run(length)
		p.setDependencyFailure("")
		p.run(time.Minute)
		if p.world.violation != nil {
			t.Fatal(p.world.violation)
		}
		if p.owner() != owner || owner.resources[service].startedAt > began {
			t.Errorf("an outage of %s ended the owner's sessions", length)
		}
		if restarted := standby.resources[service].startedAt > began; restarted != wantRestart {
			t.Errorf("an outage of %s restarted the standby: %t", length, restarted)
		}
	}
}
