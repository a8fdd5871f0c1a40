package systemd

import (
	"slices"
	"strings"
	"testing"

	"hacluster/internal/core/incident/incidenttest"
	"hacluster/resources"
)

func TestUnitStates(t *testing.T) {
	for name, c := range map[string]struct {
		in   unitProps
		want resources.Status
	}{
		"running": {unitProps{ActiveState: "active", SubState: "running", Result: "success", MainPID: 5},
			resources.Status{Running: true, PID: 5, Detail: "active (running), result success"}},
		"starting": {unitProps{ActiveState: "activating", SubState: "start-pre"}, resources.Status{Pending: true}},
		"waiting for restart": {unitProps{ActiveState: "activating", SubState: "auto-restart", Result: "signal"},
			resources.Status{Pending: true, Failed: true}},
		"stopping": {unitProps{ActiveState: "deactivating", SubState: "stop-sigterm", Result: "success"},
			resources.Status{Pending: true}},
		"ended, and a child lingers": {unitProps{ActiveState: "deactivating", SubState: "stop-sigterm", Result: "success",
			MainStart: 1, MainExit: 2}, resources.Status{Pending: true, Failed: true}},
		"stopped, and a child lingers": {unitProps{ActiveState: "deactivating", SubState: "stop-sigterm", Result: "success", Job: 1,
			MainStart: 1, MainExit: 2}, resources.Status{Pending: true}},
		"dying": {unitProps{ActiveState: "deactivating", SubState: "stop-post", Result: "signal"},
			resources.Status{Pending: true, Failed: true}},
		"stopped": {unitProps{ActiveState: "inactive", SubState: "dead", Result: "success"}, resources.Status{}},
		"failed": {unitProps{ActiveState: "failed", SubState: "failed", Result: "exit-code"},
			resources.Status{Failed: true}},
		"reloading": {unitProps{ActiveState: "reloading", SubState: "reload"}, resources.Status{Running: true}},
		"killed while it reloads": {unitProps{ActiveState: "reloading", SubState: "reload", Result: "signal"},
			resources.Status{Pending: true, Failed: true}},
		"ended while it reloads": {unitProps{ActiveState: "reloading", MainStart: 1, MainExit: 2},
			resources.Status{Pending: true, Failed: true}},
		"replaced by its reload": {unitProps{ActiveState: "reloading", MainStart: 1, MainExit: 2,
			Type: "forking"}, resources.Status{Running: true}},
		"not there":          {unitProps{LoadState: "not-found", ActiveState: "inactive", SubState: "dead"}, resources.Status{}},
		"a word of tomorrow": {unitProps{ActiveState: "dreaming"}, resources.Status{Pending: true}},
	} {
		t.Run(name, func(t *testing.T) {
			got := c.in.status()
			got.Detail, c.want.Detail = "", ""
			if !got.Equal(c.want) {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

func TestUnitWarnings(t *testing.T) {
	for name, c := range map[string]struct {
		in    unitProps
		every bool
		want  []string
	}{
		"nothing to say": {in: unitProps{LoadState: "loaded",
			FileState: "disabled", Restart: "no"}},
		"enabled on every node": {in: unitProps{LoadState: "loaded",
			FileState: "enabled", Restart: "no"}, every: true},
		"not found": {in: unitProps{LoadState: "not-found"},
			want: []string{"service-not-installed"}},
		"masked": {in: unitProps{LoadState: "masked"},
			want: []string{"systemctl unmask a.service"}},
		"enabled, with restarts": {in: unitProps{LoadState: "loaded",
			FileState: "enabled", Restart: "on-abort"}, want: []string{
			"systemctl disable a.service",
			"Restart=no to /etc/systemd/system/a.service.d/zz-had.conf. Then"}},
		"restarts by a drop-in that counts more": {in: unitProps{LoadState: "loaded",
			FileState: "disabled", Restart: "always",
			DropIns: []string{"/run/a.service.d/zz-had.conf", "/etc/a.service.d/zz-restart.conf"}}, want: []string{
			"remove Restart= from /etc/a.service.d/zz-restart.conf. Then"}},
		"activated by a socket": {in: unitProps{LoadState: "loaded",
			TriggeredBy: []string{"a.socket"}}, want: []string{
			"systemctl disable --now a.socket"}},
	} {
		t.Run(name, func(t *testing.T) {
			got := incidenttest.Lines(t, c.in.conditions("a.service", c.every))
			if !slices.EqualFunc(got, c.want, strings.Contains) {
				t.Errorf("got %q, want %q", got, c.want)
			}
		})
	}
}

// FuzzUnitProps passes properties with wrong types and unknown states.
func FuzzUnitProps(f *testing.F) {
	f.Add("active", "running", uint32(5), "on-abort", uint8(0))
	f.Add("x\ny", "", uint32(0), "", uint8(3))
	f.Fuzz(func(t *testing.T, active, sub string, pid uint32, restart string, shape uint8) {
		unit := map[string]any{"ActiveState": active, "SubState": sub, "LoadState": "loaded"}
		service := map[string]any{"MainPID": pid, "Restart": restart, "RemainAfterExit": pid}
		if shape&1 != 0 {
			unit["Job"], unit["LoadError"], unit["TriggeredBy"] = []any{sub}, []any{}, sub
		}
		if shape&2 != 0 {
			service["MainPID"], unit["ActiveState"] = active, []string{active}
		}
		p := parseProps(unit, service)
		if st := p.status(); st.Running && st.Pending || st.Running && p.isStopped() {
			t.Fatalf("got %+v", st)
		}
		_ = p.conditions("a.service", false)
	})
}

func TestFailureDetail(t *testing.T) {
	for want, p := range map[string]unitProps{
		"killed by SIGKILL": {ActiveState: "failed", SubState: "failed", Result: "signal", ExitStatus: 9},
		"exit status 3": {ActiveState: "failed", SubState: "failed", Result: "exit-code",
			ExitStatus: 3},
		"failed (failed), result protocol": {ActiveState: "failed", SubState: "failed", Result: "protocol"},
		"failed (failed), result signal":   {ActiveState: "failed", SubState: "failed", Result: "signal"},
		"killed by the kernel's out-of-memory (OOM) killer": {ActiveState: "failed", SubState: "failed", Result: "oom-kill",
			ExitStatus: 9},
	} {
		if got := p.status().Detail; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
