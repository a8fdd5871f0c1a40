package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/api"
)

const probedGroups = `name = "prod"
timing = "fast"
[[group]]
name = "web"
standby = "hot"
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "tomcat10.service"
run_on = "every-node"
[[group.resource.probe]]
type = "ajp"
interval = "200ms"
timeout = "100ms"
fall = 5
[[group.resource.probe]]
type = "http"
url = "http://127.0.0.1:8080/"
interval = "10s"
timeout = "2s"
[[group]]
name = "db"
[[group.resource]]
name = "postgres"
type = "systemd"
unit = "postgresql.service"
kill_timeout = "2s"
`

func TestTimingUsesGroupProbes(t *testing.T) {
	file := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(file, []byte(probedGroups), 0o600); err != nil {
		t.Fatal(err)
	}
	w := healthyBackend()
	w.ConfigText = probedGroups
	d := newFixture(t, w)
	web := "Group web: hot standby. Probe ajp of resource tomcat detects a hang (interval 200ms, failure threshold 5, " +
		"timeout 100ms)"
	for args, want := range map[string][]string{
		"timing":                {web, "hang 918ms", "Group db: cold standby (use --start"},
		"timing --file " + file: {web, "hang 918ms", "Group db: cold standby (use --start"},
		"timing --lease-enforcement gate --file " + file: {"shared-loss 9",
			"126ms (1.01s if the node also runs an exclusive service)"},
		"timing --start 4s": {web, "Group db: cold standby that starts in 4s"},
		"timing --profile lan": {"Assumptions: a hot standby and a default HTTP probe",
			"--file cluster.toml"},
	} {
		code := d.hactl(testContext(t), strings.Fields(args)...)
		got := strings.Join(strings.Fields(d.Out.String()), " ")
		for _, w := range want {
			if code != 0 || !strings.Contains(got, w) {
				t.Errorf("%s: no %q (exit code %d)\n%s%s", args, w, code, d.Out, d.Err)
			}
		}
	}
	if code := d.hactl(testContext(t), "timing", "--profile", "lan", "--file", file); code != exitUsage {
		t.Errorf("exit code %d: %s", code, d.Err)
	}
}

// The baseline is the normal lease, not the longer lease of an owner of exclusive services.
func TestTimingReportsNodeWithoutFilter(t *testing.T) {
	w := healthyBackend()
	w.ConfigText = probedGroups
	w.Update(func(s *api.Status) {
		withFilter(s)
		s.Nodes[1].TakeoverWait = time.Minute
	})
	d := newFixture(t, w)
	d.hactl(testContext(t), "timing")
	if got := strings.Join(strings.Fields(d.Out.String()), " "); !strings.Contains(got, "1m0s instead of 2.51s") {
		t.Error(got)
	}
}
