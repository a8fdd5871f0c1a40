package main

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/lease"
	"hacluster/internal/manage/api"
	"hacluster/internal/manage/api/apitest"
	"hacluster/internal/manage/forecast"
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
[[group.resource]]
name = "vip"
type = "address"
address = "10.0.0.5/24"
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
	parsed, err := loadClusterFile(file, lease.Filter)
	if err != nil {
		t.Fatal(err)
	}
	view := api.View{State: forecast.FromConfig(parsed, noon).State, Timing: parsed.Timing, At: noon}
	w.Update(func(s *api.Status) { s.Config = view.State.ConfigVersion })
	d := &fixture{sock: apitest.Serve(t, w, api.Options{Node: "n1", View: func() api.View { return view }})}
	for args, want := range map[string][]string{
		"timing":                {"web hang 1.0", "db hang - - the group stays down", "use --start"},
		"timing --file " + file: {"web hang 1.0", "db hang - - the group stays down", "use --start"},
		"timing --start 4s":     {"db switchover 4."},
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

func TestTimingAgreesWithSimulate(t *testing.T) {
	const cold = `name = "prod"
[[group]]
name = "web"
[[group.resource]]
name = "tomcat"
type = "systemd"
unit = "tomcat10.service"
probe = [{ type = "script", command = ["/usr/local/bin/check"] }]
[[fence]]
name = "bmc"
agent = "fence_ipmilan"
nodes = { n1 = { ip = "10.0.9.11" }, n2 = { ip = "10.0.9.12" } }
`
	file := filepath.Join(t.TempDir(), "cluster.toml")
	if err := os.WriteFile(file, []byte(cold), 0o600); err != nil {
		t.Fatal(err)
	}
	d := newFixtureWithoutAgent()
	d.hactl(testContext(t), "timing", "--file", file, "--start", "40s")
	table := d.Out.String()

	for scenario, event := range map[string]string{"node-loss": "n1 dies", "process-death": "tomcat dies", "hang": "tomcat hangs"} {
		d.hactl(testContext(t), "simulate", "-o", "json", "--file", file, "--start", "40s", event)
		var r forecast.Result
		if err := json.Unmarshal([]byte(d.Out.String()), &r); err != nil || len(r.Groups) != 1 || r.Groups[0].Down {
			t.Errorf("%s: %+v, %v %s", event, r.Groups, err, d.Err)
			continue
		}
		if want := scenario + " " + formatEstimate(r.Groups[0].Outage); !strings.Contains(strings.Join(strings.Fields(table), " "), want) {
			t.Errorf("no %q in\n%s", want, table)
		}
	}
}

// The baseline is the normal lease, not the longer lease of an owner of exclusive services.
func TestTimingReportsNodeWithoutFilter(t *testing.T) {
	w := healthyBackend()
	w.Update(func(s *api.Status) {
		withFilter(s)
		s.Groups = nil
		s.Nodes[1].TakeoverWait = time.Minute
	})
	d := newFixture(t, w)
	d.hactl(testContext(t), "timing")
	if got := strings.Join(strings.Fields(d.Out.String()), " "); !strings.Contains(got, "1m0s instead of 2.51s") {
		t.Error(got)
	}
}
