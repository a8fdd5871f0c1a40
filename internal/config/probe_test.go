package config

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"hacluster/health"
	"hacluster/internal/base/schema"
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

func TestShortTimeoutOfPowerShellProbeCausesWarning(t *testing.T) {
	for probe, want := range map[string]int{
		`command = ["powershell", "-File", "check.ps1"]` + "\nfall = 1":       1,
		`command = ['C:\Program Files\PowerShell\7\PWSH.exe']` + "\nfall = 1": 1,
		`command = ["powershell"]` + "\n" + `timeout = "5s"`:                  0,
		`command = ["/opt/powershell/check"]` + "\nfall = 1":                  0,
	} {
		cluster := mustParse(t, `name = "idm"
[[group]]
name = "web"
[[group.resource]]
name = "tomcat"
type = "windows-service"
unit = "Tomcat10"
[[group.resource.probe]]
type = "script"
`+probe)
		if got := cluster.ProbeWarnings(); len(got) != want {
			t.Errorf("%s: the warnings are %q, want %d", probe, got, want)
		}
	}
}

// parseWithProbe parses a cluster whose only probe has the given type and the example values of keys.
func parseWithProbe(kind health.Kind, keys []schema.Key) (Cluster, error) {
	text := fmt.Sprintf(`name = "lab"
[[group]]
name = "web"
[[group.resource]]
name = "app"
type = "systemd"
unit = "app"
[[group.resource.probe]]
type = %q
`, kind)
	for _, key := range keys {
		text += key.Name + " = " + key.Example + "\n"
	}
	return ParseCluster("cluster.toml", []byte(text), Environment{})
}

// Each key that a probe type declares must be either required, or visible in the diff when it is removed.
func TestEveryProbeKeyIsParsed(t *testing.T) {
	for _, typ := range health.Types {
		complete, err := parseWithProbe(typ.Kind, typ.Keys)
		if err != nil {
			t.Errorf("%s: the examples are invalid: %v", typ.Kind, err)
			continue
		}
		for i, key := range typ.Keys {
			without, err := parseWithProbe(typ.Kind, slices.Concat(typ.Keys[:i], typ.Keys[i+1:]))
			if err == nil && len(Diff(complete, without)) == 0 {
				t.Errorf("%s: the key %s has no effect", typ.Kind, key.Name)
			}
		}
	}
}
