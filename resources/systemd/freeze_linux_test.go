//go:build systemd

package systemd

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/resources/drivertest"
)

// busyUnit starts a unit that handles signals, as a JVM does, and appends to a file whenever it executes.
func busyUnit(t *testing.T, settings string) (d *Driver, written func() int64) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "ticks")
	d, _ = newTestUnit(t, "ExecStart=/bin/sh -c 'trap : TERM HUP; while :; do echo >>"+file+"; done'\n"+
		"ExecReload=/bin/kill -HUP $MAINPID\n"+settings)
	written = func() int64 {
		if st, err := os.Stat(file); err == nil {
			return st.Size()
		}
		return 0
	}
	drivertest.MustStart(t, d)
	testutil.Eventually(t, "the service executes", func() bool { return written() > 0 })
	return d, written
}

func mustFreeze(t *testing.T, d *Driver) {
	t.Helper()
	if err := d.Freeze(drivertest.Context(t, 20*time.Second), clock.Now()); err != nil {
		t.Fatal(err)
	}
}

func TestSystemdDoesNotThawAFrozenUnit(t *testing.T) {
	d, written := busyUnit(t, "")
	pid := drivertest.WantStatus(t, d, true, false).PID
	mustFreeze(t, d)
	before := written()
	for _, command := range []string{"reload " + d.unit, "daemon-reload", "daemon-reexec", "freeze " + d.unit,
		"thaw " + d.unit, "kill --signal=CONT --kill-whom=main " + d.unit} {
		drivertest.Shell(t, "systemctl "+command)
		if st := drivertest.WantStatus(t, d, true, false); !st.Freeze.Confirmed || written() != before {
			t.Fatalf("after systemctl %s: %+v, and %d bytes were written", command, st, written()-before)
		}
	}
	if err := d.Thaw(t.Context(), clock.Now().Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the service continues", func() bool { return written() > before })
	if st := drivertest.WantStatus(t, d, true, false); st.PID != pid || st.Freeze.Active() {
		t.Errorf("after the thaw: %+v, want process %d", st, pid)
	}
}

func TestSystemdJobsEndAFrozenUnitWithoutThawing(t *testing.T) {
	for _, verb := range []string{"stop", "restart"} {
		t.Run(verb, func(t *testing.T) {
			d, written := busyUnit(t, "")
			mustFreeze(t, d)
			before := written()
			drivertest.Shell(t, "systemctl --no-block "+verb+" "+d.unit)
			testutil.Eventually(t, "systemd has sent SIGTERM", func() bool {
				st, _ := d.Status(t.Context())
				return st.Pending && st.Freeze.Confirmed
			})
			if d.Freeze(drivertest.Context(t, 20*time.Second), clock.Now()) == nil {
				t.Error("a unit that is stopping may stay frozen")
			}
			if err := d.Kill(t.Context()); err != nil {
				t.Fatal(err)
			}
			st, err := d.Status(t.Context())
			if err != nil || st.Running || st.Pending || st.ManualStop != (verb == "stop") || written() != before {
				t.Errorf("%+v, %v, and %d bytes were written", st, err, written()-before)
			}
		})
	}
}

func TestSystemdStopKillsAFrozenUnit(t *testing.T) {
	d, written := busyUnit(t, "")
	mustFreeze(t, d)
	before := written()
	if err := d.Stop(drivertest.Context(t, 20*time.Second), 7); err != nil || written() != before {
		t.Errorf("%v, and %d bytes were written", err, written()-before)
	}
}

func TestSystemdUnitWithAWatchdogIsNotLeftFrozen(t *testing.T) {
	d, _ := busyUnit(t, "WatchdogSec=300")
	if d.Freeze(drivertest.Context(t, 20*time.Second), clock.Now()) == nil {
		t.Error("the freeze was confirmed")
	}
}

func TestSystemdUnitWhoseMainProcessEscapedIsNotLeftFrozen(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStart=/bin/sh -c 'sleep 600 & echo 0 >/sys/fs/cgroup/init.scope/cgroup.procs; exec sleep 600'")
	drivertest.MustStart(t, d)
	pid := drivertest.WantStatus(t, d, true, false).PID
	testutil.Eventually(t, "the main process has left", func() bool {
		return strings.Contains(drivertest.Shell(t, fmt.Sprintf("cat /proc/%d/cgroup", pid)), "init.scope")
	})
	if d.Freeze(drivertest.Context(t, 20*time.Second), clock.Now()) == nil {
		t.Error("the freeze was confirmed")
	}
}
