package forecast

import (
	"fmt"
	"testing"
	"time"

	"hacluster/internal/config"
	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
)

// clusterOfSize returns a running pair with hot and cold groups.
func clusterOfSize(t testing.TB, groups int) Cluster {
	const group = `
[[group]]
name = "g%[1]d"
standby = %[2]q
resource = [
  { name = "app", type = "systemd", unit = "app%[1]d.service", run_on = %[3]q, probe = [{ type = "http", url = "http://127.0.0.1:1%04[1]d/" }] },
  { name = "vip", type = "address", address = "10.0.%[4]d.%[5]d/16" },
]`
	text := "name = 'c'\nnodes = ['n1', 'n2']\nwitnesses = ['w']"
	for i := range groups {
		text += fmt.Sprintf(group, i, []string{"hot", "cold"}[i%2], []string{"every-node", "owner"}[i%2], 1+i/200, 1+i%200)
	}
	c, err := config.ParseCluster("cluster.toml", []byte(text), config.Environment{LeaseEnforcement: lease.Filter})
	if err != nil {
		t.Fatal(err)
	}

	return FromConfig(c, time.Unix(1.8e9, 0)).warmUp().asRunningCluster()
}

// asRunningCluster returns the current state as the start of another simulation.
func (sim *simulation) asRunningCluster() Cluster {
	c := sim.initial
	c.State, c.Leader, c.Wall, c.Nodes = sim.committed, sim.leader.name, sim.wall(), map[string]api.NodeView{}
	for name, n := range sim.nodes {
		if n.up {
			c.Nodes[name] = api.NodeView{Report: n.agent.report}
		}
	}
	return c
}

func BenchmarkPredictTiming(b *testing.B) {
	for _, groups := range []int{10, 100, 300} {
		b.Run(fmt.Sprint(groups, "-groups"), func(b *testing.B) {
			c := clusterOfSize(b, groups)
			for b.Loop() {
				c.PredictTiming()
			}
		})
	}
}

// Without a standby, the groups stay down after most events, so the simulations run to their limit.
func BenchmarkPredictTimingWithoutStandby(b *testing.B) {
	c := clusterOfSize(b, 100)
	sim := c.warmUp()
	sim.nodes["n2"].powerOff()
	sim.runUntil(sim.now + time.Minute)
	c = sim.asRunningCluster()
	for b.Loop() {
		c.PredictTiming()
	}
}
