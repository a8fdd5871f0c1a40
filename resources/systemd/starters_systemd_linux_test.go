//go:build systemd

package systemd

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"hacluster/internal/core/incident/incidenttest"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

func describeConditions(t *testing.T, unit string) string {
	d := newTestDriver(t, resources.Spec{Unit: unit, Probed: true})
	return strings.Join(incidenttest.Lines(t, d.Conditions(t.Context())), "\n")
}

func TestInitScriptIsReportedAndDisabled(t *testing.T) {
	drivertest.NeedSystemd(t)
	drivertest.Shell(t, `printf '%s\n' '#!/bin/sh' '### BEGIN INIT INFO' '# Provides: stack' '# Default-Start: 2 3 4 5' \
		'# Default-Stop: 0 1 6' '### END INIT INFO' >/etc/init.d/stack
		chmod 755 /etc/init.d/stack && update-rc.d stack defaults`)
	t.Cleanup(func() { drivertest.Shell(t, "rm /etc/init.d/stack /etc/rc?.d/*stack") })
	if got := describeConditions(t, "stack"); !strings.Contains(got, "/etc/init.d/stack") {
		t.Errorf("the init script is not named: %q", got)
	}

	if err := Disable(t.Context(), "stack"); err != nil {
		t.Error(err)
	}
	if got := drivertest.Shell(t, "systemctl is-enabled stack 2>/dev/null || true"); !strings.Contains(got, "disabled") {
		t.Errorf("the service is %s", got)
	}
	if got := describeConditions(t, "stack"); got != "" {
		t.Errorf("after disabling the service: %s", got)
	}
}

func TestUnitsThatStartServiceAtBootAreNamed(t *testing.T) {
	_, unit := newTestUnit(t, "ExecStart=sleep 1000")
	drivertest.Shell(t, `cd /etc/systemd/system
		service() { printf '[Unit]\n%s\n[Service]\nExecStart=sleep 1000\n[Install]\nWantedBy=multi-user.target\n' "$2" >by-$1.service; }
		service proxy Wants=`+unit+`; service indirect Requires=`+unit+`; service top Wants=by-indirect.service
		service manual Wants=`+unit+`
		printf '[Timer]\nOnBootSec=1d\nUnit=`+unit+`\n[Install]\nWantedBy=timers.target\n' >by-clock.timer
		systemctl enable by-proxy by-top by-clock.timer && systemctl start by-manual`)
	t.Cleanup(func() { drivertest.Shell(t, "systemctl stop by-manual; find /etc/systemd/system -name 'by-*' -delete") })

	for _, got := range []string{fmt.Sprint(Disable(t.Context(), unit)), describeConditions(t, unit)} {
		for name, want := range map[string]bool{"by-proxy": true, "by-indirect": true, "by-clock.timer": true, "by-manual": false} {
			if strings.Contains(got, name) != want {
				t.Errorf("%s should be named: %t, in %q", name, want, got)
			}
		}
	}
}

func TestJobStopsWithItsTimer(t *testing.T) {
	for name, stop := range map[string]func(*Driver) error{
		"stop": func(d *Driver) error { return d.Stop(t.Context(), 1) },
		"kill": func(d *Driver) error { return d.Kill(t.Context()) },
	} {
		job, unit := newTestUnit(t, "Type=oneshot\nExecStart=sleep 1000")
		timer := strings.TrimSuffix(unit, ".service") + ".timer"
		drivertest.Shell(t, `printf '[Timer]\nOnActiveSec=1ms\nAccuracySec=1ms\n' >/run/systemd/system/`+timer)
		d := newTestDriver(t, resources.Spec{Unit: timer, KillTimeout: 10 * time.Second})
		drivertest.MustStart(t, d)
		drivertest.Shell(t, "timeout 60 sh -c 'until systemctl is-active "+unit+" | grep -q activating; do sleep 0.1; done'")

		if err := stop(d); err != nil {
			t.Error(name, err)
		}
		if st, err := job.Status(t.Context()); err != nil || st.Pending || st.PID != 0 {
			t.Errorf("the job after a %s of its timer: %+v, %v", name, st, err)
		}
	}
}
