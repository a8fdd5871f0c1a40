package sim

import (
	"testing"
	"time"

	"hacluster/internal/core/cluster"
)

func TestSwitchOutageFreezesExclusiveService(t *testing.T) {
	for name, c := range map[string]struct {
		outage     time.Duration
		agentHangs bool
		survives   bool
	}{
		"within freeze_timeout":                  {30 * time.Second, false, true},
		"within freeze_timeout, the agent hangs": {30 * time.Second, true, true},
		"beyond freeze_timeout":                  {90 * time.Second, false, false},
		"beyond freeze_timeout, the agent hangs": {90 * time.Second, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t, cluster.StandbyCold, false)
			owner, i := p.owner(), p.world.resourceIndex("g1", "service")
			service := &owner.resources[i]
			started := service.startedAt
			setCut := func(cut bool) {
				for a := range p.world.nodes {
					for b := range p.world.nodes {
						p.world.net.cut[a][b] = cut && a != b
					}
				}
			}
			setCut(true)
			if c.agentHangs {
				owner.agent.freeze(c.outage)
			}
			p.run(c.outage)
			if owner.isActive(i) || service.present != c.survives {
				t.Errorf("at the end of the outage: executes %t, exists %t", owner.isActive(i), service.present)
			}
			setCut(false)
			p.run(time.Minute)
			if same := owner.isActive(i) && service.startedAt == started; same != c.survives {
				t.Errorf("the same process continues: %t", same)
			}
			if missing := p.world.describeOffline(); missing != "" || p.world.violation != nil || t.Failed() {
				t.Errorf("%s: %v\n%s", missing, p.world.violation, p.world.Trace())
			}
		})
	}
}
