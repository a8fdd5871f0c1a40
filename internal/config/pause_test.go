package config

import (
	"testing"
	"time"
)

func TestDefaultProbesOutlastTheToleratedPause(t *testing.T) {
	for _, c := range []struct {
		timing, probe string
		want          time.Duration
	}{
		{"", "", 10500 * time.Millisecond},
		{"", `timeout = "3s"`, 10500 * time.Millisecond},
		{"", `level = "looks-alive"`, 10500 * time.Millisecond},
		{`timing = "lan"`, "", 2100 * time.Millisecond},
		{`timing = "fast"`, "", 0},
		{"", `interval = "300ms"`, 0},
		{"", "fall = 1", 0},
	} {
		cluster := mustParse(t, c.timing+`
name = "idm"
[[group]]
name = "web"
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "tomcat10.service"
[[group.resource.probe]]
type = "ajp"
`+c.probe)
		if got := cluster.Groups[0].Resources[0].Probes[0].FailureDelay; got != c.want {
			t.Errorf("%s %s: the probe fails after %v, want %v", c.timing, c.probe, got, c.want)
		}
		if got := cluster.Policy().PauseTolerance; got != cluster.Timing.PauseTolerance() {
			t.Errorf("%s: the leader tolerates a pause of %v", c.timing, got)
		}
	}
}
