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

// installLikeApache installs and enables the service "web", which has both a unit and an init script.
func installLikeApache(t *testing.T) {
	drivertest.Shell(t, `printf '%s\n' '#!/bin/sh' '### BEGIN INIT INFO' '# Provides: web' '# Default-Start: 2 3 4 5' \
		'# Default-Stop: 0 1 6' '### END INIT INFO' >/etc/init.d/web
		printf '[Service]\nExecStart=sleep 1000\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/web.service
		chmod 755 /etc/init.d/web && update-rc.d web defaults && systemctl enable web`)
	t.Cleanup(func() {
		drivertest.Shell(t, `find /etc/init.d /etc/rc?.d /etc/systemd/system -name '*web' -delete -o -name web.service -delete
			rm -rf /run/systemd/system/web.service.d; systemctl daemon-reload`)
	})
}

func isWebEnabled(t *testing.T) bool {
	return drivertest.Shell(t, "find /etc/rc?.d /etc/systemd/system/*.wants -name 'S??web' -o -name web.service") != ""
}

func TestInitScriptBesideAUnitIsDisabled(t *testing.T) {
	drivertest.NeedSystemd(t)
	installLikeApache(t)
	if err := Disable(t.Context(), "web"); err != nil || isWebEnabled(t) {
		t.Errorf("the service is still enabled. Error: %v", err)
	}
}

func TestAdoptionDisablesOnlyAnExclusiveServiceAndOnlyOnce(t *testing.T) {
	drivertest.NeedSystemd(t)
	adopt := func(when string, d *Driver, wantsEnabled bool) {
		t.Helper()
		if err := d.Adopt(t.Context()); err != nil || isWebEnabled(t) != wantsEnabled {
			t.Fatalf("%s, the service should be enabled: %t. Error: %v", when, wantsEnabled, err)
		}
	}
	exclusive := newTestDriver(t, resources.Spec{Unit: "web", Exclusive: true})
	adopt("before the installation", exclusive, false)

	installLikeApache(t)
	adopt("on a hot standby", newTestDriver(t, resources.Spec{Unit: "web", EveryNode: true}), true)
	adopt("after the installation", exclusive, false)

	drivertest.Shell(t, "systemctl enable web")
	adopt("after an administrator has enabled it", exclusive, true)

	// Version 2.2 has disabled only the unit.
	drivertest.Shell(t, "rm /etc/systemd/system/*.wants/web.service && systemctl daemon-reload")
	adopt("after a restart of the agent", newTestDriver(t, resources.Spec{Unit: "web", Exclusive: true}), false)
}
