package config

import (
	"testing"

	"hacluster/internal/core/cluster"
)

// A monitor must detect a crash quickly, and must still tolerate a pause (L4).
func TestMonitorDefaults(t *testing.T) {
	c := loadFile(t, "../../examples/monitor-only/cluster.toml")
	g := c.Groups[0]
	monitor, probe := g.Resources[0], g.Resources[0].Probes[0]
	if g.Standby != cluster.StandbyHot || !monitor.MonitorOnly || monitor.RunOn != cluster.RunOnEveryNode {
		t.Errorf("standby %s, policy %+v", g.Standby, monitor.ResourcePolicy)
	}
	if probe.Interval != defaultLooksAliveInterval || probe.FailureDelay < c.Timing.PauseTolerance() {
		t.Errorf("interval %s, failure delay %s", probe.Interval, probe.FailureDelay)
	}
}
