//go:build release

package fence

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// The metadata of every installed fence agent can be parsed, and its default values pass validation.
func TestMetadataOfInstalledAgents(t *testing.T) {
	paths, err := filepath.Glob("/usr/sbin/fence_*")
	if err != nil || len(paths) == 0 {
		t.Skip("needs fence-agents")
	}
	for _, path := range paths {
		if filepath.Base(path) == "fence_ack_manual" {
			continue // This is an interactive command without metadata.
		}
		t.Run(filepath.Base(path), func(t *testing.T) {
			t.Parallel()
			a, err := loadAgent(t.Context(), filepath.Base(path))
			if err != nil {
				t.Fatal(err)
			}
			p := Params{}
			for _, q := range a.Metadata.Parameters {
				if q.HasDefault && !q.Deprecated && reservedParams[q.Name] == "" && q.Default != "" {
					p[q.Name] = q.Default
				}
			}
			for _, err := range a.checkParams(p) {
				if !strings.Contains(err.Error(), " is required") {
					t.Error(err)
				}
			}
			if !a.canFence() {
				t.Error("neither off nor reboot")
			}
		})
	}
}

func TestRealDummyAgent(t *testing.T) {
	if _, err := os.Stat("/usr/sbin/fence_dummy"); err != nil {
		t.Skip("needs fence-agents")
	}
	dir := t.TempDir()
	d := Device{Name: "dummy", Agent: "fence_dummy", Params: Params{"status_file": filepath.Join(dir, "status")},
		Nodes: map[string]Params{"n1": {}}}
	if errs := Check(t.Context(), []Device{d}); len(errs) > 0 {
		t.Fatal(errs)
	}
	f, err := Load(t.Context(), []Device{d}, Options{Self: "me"})
	if err != nil {
		t.Fatal(err)
	}
	for _, action := range []Action{Off, Reboot} {
		got := f.Run(t.Context(), Request{Node: "n1", Action: action, Epoch: 1})
		if !got.Confirmed {
			t.Errorf("%+v", got)
		}
		t.Logf("%s confirmed after %v, %d runs", action, got.Took, len(got.Attempts))
	}
	if h := f.CheckDevices(t.Context(), "n1"); len(h) != 1 || h[0].State != StateOn {
		t.Errorf("after the reboot: %+v", h)
	}
}
