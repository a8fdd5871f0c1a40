package sim

import (
	"testing"
	"time"

	"hacluster/internal/cluster"
)

func TestASwitchOutageFreezesAnExclusiveService(t *testing.T) {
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
			owner, i := p.owner(), p.w.index("g1", "service")
			service := &owner.things[i]
			started := service.since
			setCut := func(cut bool) {
				for a := range p.w.nodes {
					for b := range p.w.nodes {
						p.w.net.cut[a][b] = cut && a != b
					}
				}
			}
			setCut(true)
			if c.agentHangs {
				owner.proc.freeze(c.outage)
			}
			p.run(c.outage)
			if owner.serves(i) || service.on != c.survives {
				t.Errorf("at the end of the outage: executes %t, exists %t", owner.serves(i), service.on)
			}
			setCut(false)
			p.run(time.Minute)
			if same := owner.serves(i) && service.since == started; same != c.survives {
				t.Errorf("the same process continues: %t", same)
			}
			if missing := p.w.offline(); missing != "" || p.w.fail != nil || t.Failed() {
				t.Errorf("%s: %v\n%s", missing, p.w.fail, p.w.Trace())
			}
		})
	}
}
