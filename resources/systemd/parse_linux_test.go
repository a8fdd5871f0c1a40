package systemd

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"hacluster/resources"
)

func TestUnitStates(t *testing.T) {
	for name, c := range map[string]struct {
		in   unitProps
		want resources.Status
	}{
		"running": {unitProps{Active: "active", Sub: "running", Result: "success", MainPID: 5},
			resources.Status{Running: true, PID: 5, Detail: "active (running), result success"}},
		"starting": {unitProps{Active: "activating", Sub: "start-pre"}, resources.Status{Pending: true}},
		"waiting for restart": {unitProps{Active: "activating", Sub: "auto-restart", Result: "signal"},
			resources.Status{Pending: true, Failed: true}},
		"stopping": {unitProps{Active: "deactivating", Sub: "stop-sigterm", Result: "success"},
			resources.Status{Pending: true}},
		"ended, and a child lingers": {unitProps{Active: "deactivating", Sub: "stop-sigterm", Result: "success",
			unitTimes: unitTimes{MainStart: 1, MainExit: 2}}, resources.Status{Pending: true, Failed: true}},
		"stopped, and a child lingers": {unitProps{Active: "deactivating", Sub: "stop-sigterm", Result: "success", Job: 1,
			unitTimes: unitTimes{MainStart: 1, MainExit: 2}}, resources.Status{Pending: true}},
		"dying": {unitProps{Active: "deactivating", Sub: "stop-post", Result: "signal"},
			resources.Status{Pending: true, Failed: true}},
		"stopped": {unitProps{Active: "inactive", Sub: "dead", Result: "success"}, resources.Status{}},
		"failed": {unitProps{Active: "failed", Sub: "failed", Result: "exit-code"},
			resources.Status{Failed: true}},
		"reloading": {unitProps{Active: "reloading", Sub: "reload"}, resources.Status{Running: true}},
		"killed while it reloads": {unitProps{Active: "reloading", Sub: "reload", Result: "signal"},
			resources.Status{Pending: true, Failed: true}},
		"ended while it reloads": {unitProps{Active: "reloading", unitTimes: unitTimes{MainStart: 1, MainExit: 2}},
			resources.Status{Pending: true, Failed: true}},
		"replaced by its reload": {unitProps{Active: "reloading", unitTimes: unitTimes{MainStart: 1, MainExit: 2},
			unitSettings: unitSettings{Type: "forking"}}, resources.Status{Running: true}},
		"not there":          {unitProps{Load: "not-found", Active: "inactive", Sub: "dead"}, resources.Status{}},
		"a word of tomorrow": {unitProps{Active: "dreaming"}, resources.Status{Pending: true}},
	} {
		t.Run(name, func(t *testing.T) {
			got := c.in.status()
			got.Detail, c.want.Detail = "", ""
			if got != c.want {
				t.Errorf("got %+v, want %+v", got, c.want)
			}
		})
	}
}

func TestUnitWarningsSayWhatToDo(t *testing.T) {
	for name, c := range map[string]struct {
		in    unitProps
		every bool
		want  []string
	}{
		"nothing to say": {in: unitProps{Load: "loaded",
			unitSettings: unitSettings{FileState: "disabled", Restart: "no"}}},
		"enabled on every node": {in: unitProps{Load: "loaded",
			unitSettings: unitSettings{FileState: "enabled", Restart: "no"}}, every: true},
		"not found": {in: unitProps{Load: "not-found"},
			want: []string{"Unit a.service is not found on this node; install it, or take the node out of possible_owners."}},
		"masked": {in: unitProps{Load: "masked"},
			want: []string{"Unit a.service is masked and cannot be started; run: systemctl unmask a.service"}},
		"enabled, with restarts": {in: unitProps{Load: "loaded",
			unitSettings: unitSettings{FileState: "enabled", Restart: "on-abort"}}, want: []string{
			"Unit a.service is enabled and would start at boot here, outside of the cluster; run: systemctl disable a.service",
			"Unit a.service has Restart=on-abort: systemd would restart it behind the cluster's back; write the two lines " +
				"[Service] and Restart=no to /etc/systemd/system/a.service.d/zz-had.conf, then run: systemctl daemon-reload"}},
		"restarts by a drop-in that counts more": {in: unitProps{Load: "loaded",
			unitSettings: unitSettings{FileState: "disabled", Restart: "always",
				DropIns: []string{"/run/a.service.d/zz-had.conf", "/etc/a.service.d/zz-restart.conf"}}}, want: []string{
			"Unit a.service has Restart=always: systemd would restart it behind the cluster's back; " +
				"take Restart= out of /etc/a.service.d/zz-restart.conf, then run: systemctl daemon-reload"}},
		"activated by a socket": {in: unitProps{Load: "loaded",
			unitSettings: unitSettings{TriggeredBy: []string{"a.socket"}}}, want: []string{
			"Unit a.service can be started by a.socket, outside of the cluster; run: systemctl disable --now a.socket"}},
	} {
		t.Run(name, func(t *testing.T) {
			if d := cmp.Diff(c.want, c.in.warnings("a.service", c.every)); d != "" {
				t.Error(d)
			}
		})
	}
}

// FuzzUnitProps feeds the property maps with values of wrong types and unknown words.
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
		if st := p.status(); st.Running && st.Pending || st.Running && p.settled() {
			t.Fatalf("got %+v", st)
		}
		_ = p.warnings("a.service", false)
	})
}

func TestTheEndOfAUnitInWords(t *testing.T) {
	for want, p := range map[string]unitProps{
		"killed by SIGKILL": {Active: "failed", Sub: "failed", Result: "signal", ExitStatus: 9},
		"exit status 3": {Active: "failed", Sub: "failed", Result: "exit-code",
			ExitStatus: 3},
		"failed (failed), result protocol": {Active: "failed", Sub: "failed", Result: "protocol"},
		"failed (failed), result signal":   {Active: "failed", Sub: "failed", Result: "signal"},
		"killed by the kernel, which had no memory left": {Active: "failed", Sub: "failed", Result: "oom-kill",
			ExitStatus: 9},
	} {
		if got := p.status().Detail; got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
