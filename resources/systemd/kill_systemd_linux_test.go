//go:build systemd

package systemd

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// The kernel fallback also works on a real unit, and systemd notices the result.
func TestSystemdUnitIsKilledWithoutTheBus(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStart=sh -c 'trap \"\" TERM; setsid sleep 1000 & while :; do sleep 1; done'")
	if err := d.Start(drivertest.Context(t, 10*time.Second), 1); err != nil {
		t.Fatal(err)
	}
	t.Run("unresponsive", func(t *testing.T) {
		makeSystemdUnresponsive(t)
		if err := d.Kill(drivertest.Context(t, 5*time.Second)); err != nil {
			t.Error(err)
		}
	})
	for end := time.Now().Add(5 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		left, err := d.Leftovers(drivertest.Context(t, 5*time.Second))
		if err == nil && left.None() {
			return
		}
		if time.Now().After(end) {
			t.Fatal("systemd says that something is left: ", errors.Join(err, left.err()))
		}
	}
}

// S2: signals and the kernel fallback work for a unit that is configured by an alias.
func TestSystemdUnitAlias(t *testing.T) {
	old, unit := newTestUnit(t, "ExecStart=sleep 1000")
	link := "/etc/systemd/system/alias-" + unit
	drivertest.Shell(t, "ln -s "+unit+" "+link+"; systemctl daemon-reload")
	t.Cleanup(func() { os.Remove(link) })
	drv, err := newWithDefaults(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd, Unit: filepath.Base(link),
		KillTimeout: 10 * time.Second}, drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	d := drv.(*Driver)
	wakes := drivertest.Watch(t, d)
	drivertest.DrainWakes(wakes)
	drivertest.Shell(t, "systemctl start "+unit)
	select {
	case <-wakes:
	case <-time.After(10 * time.Second):
		t.Error("no wake when the unit starts")
	}
	pid := drivertest.WantStatus(t, old, true, false).PID
	t.Run("unresponsive", func(t *testing.T) {
		makeSystemdUnresponsive(t)
		if err := d.Kill(drivertest.Context(t, 10*time.Second)); err != nil || drivertest.Alive(pid) {
			t.Errorf("got %v, alive %v", err, drivertest.Alive(pid))
		}
	})
}

// S2: a package upgrade may rename a running unit and leave an alias. The cgroup keeps the old name.
func TestSystemdUnitIsKilledAfterItWasRenamed(t *testing.T) {
	old, unit := newTestUnit(t, "ExecStart=sleep 1000")
	drivertest.Shell(t, "systemctl start "+unit)
	pid := drivertest.WantStatus(t, old, true, false).PID
	drivertest.Shell(t, fmt.Sprintf(`cd "$(dirname "$(systemctl show -P FragmentPath %s)")"; mv %[1]s new-%[1]s; `+
		"ln -s new-%[1]s %[1]s; systemctl daemon-reload", unit))
	d, err := newWithDefaults(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd, Unit: unit,
		KillTimeout: 10 * time.Second}, drivertest.Log(t)) // The supervisor creates its driver only for the kill.
	if err != nil {
		t.Fatal(err)
	}
	t.Run("unresponsive", func(t *testing.T) {
		makeSystemdUnresponsive(t)
		if err := d.Kill(drivertest.Context(t, 10*time.Second)); err != nil || drivertest.Alive(pid) {
			t.Errorf("got %v, alive %v", err, drivertest.Alive(pid))
		}
	})
}

// L1: systemd keeps such a unit in the state reloading until ExecReload= finishes.
func TestSystemdCrashDuringReloadIsFailure(t *testing.T) {
	d, unit := newTestUnit(t, "ExecStart=sleep 1000\nExecReload=sleep 1001")
	drivertest.MustStart(t, d)
	pid := drivertest.WantStatus(t, d, true, false).PID
	drivertest.Shell(t, fmt.Sprintf("systemctl reload --no-block %s; until pgrep -fx 'sleep 1001'; do sleep 0.1; done; "+
		"kill -9 %d", unit, pid))
	testutil.Eventually(t, "it has failed", func() bool { st, _ := d.Status(t.Context()); return st.Failed && !st.ManualStop })
	if err := d.Kill(drivertest.Context(t, 10*time.Second)); err != nil {
		t.Fatal(err)
	}
	drivertest.MustStart(t, d)
}

// L1: the drop-in cannot be written when /run is full. That is unsafe only if systemd could restart the
// service.
func TestSystemdUnitStartsWithoutItsDropInIfThatIsSafe(t *testing.T) {
	for _, c := range []struct {
		restart           string
		everyNode, starts bool
	}{{"no", false, true}, {"always", true, true}, {"always", false, false}} {
		d, unit := newTestUnit(t, "ExecStart=sleep 1000\nRestart="+c.restart)
		d.spec.EveryNode = c.everyNode
		inTheWay := filepath.Dir(dropInPath(unit))
		drivertest.Shell(t, "rm -rf "+inTheWay+"; touch "+inTheWay)
		if err := d.Start(t.Context(), 1); (err == nil) != c.starts {
			t.Errorf("%+v: %v", c, err)
		}
		os.Remove(inTheWay)
	}
}

// L1: with such a resource, the agent would stop itself after every start.
func TestSystemdAgentDependenciesAreUnmanageable(t *testing.T) {
	_, needed := newTestUnit(t, "ExecStart=sleep 1000")
	_, other := newTestUnit(t, "ExecStart=sleep 1000")
	file := filepath.Join(runtimeUnitDir, agentUnit)
	drivertest.Shell(t, fmt.Sprintf(`printf '[Unit]\nRequires=%s\n[Service]\nExecStart=sleep 1\n' >%s; `+
		"systemctl daemon-reload", needed, file))
	t.Cleanup(func() { drivertest.Shell(t, "rm "+file+"; systemctl daemon-reload") })
	for unit, refused := range map[string]bool{"had": true, "had@b.service": true, needed: true, other: false} {
		if why := UnmanageableReason(t.Context(), unit); strings.Contains(why, "stop had itself") != refused {
			t.Errorf("%s: %q", unit, why)
		}
	}
}

// L1: systemd accepts the job and then stops responding.
func TestSystemdHangAbortsStartAndStop(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStartPre=sleep 1000\nExecStart=sleep 1000")
	stops, _ := newTestUnit(t, "ExecStart=sleep 1000\nExecStop=sleep 1000")
	drivertest.MustStart(t, stops)
	d.spec.PendingTimeout, stops.spec.PendingTimeout = 3*unresponsiveTimeout, 3*unresponsiveTimeout
	d.replyTimeout, stops.replyTimeout = time.Second, time.Second // Another test checks the real timeout.
	t.Run("unresponsive", func(t *testing.T) {
		makeSystemdUnresponsive(t)
		errs := make(chan error)
		go func() { errs <- d.Start(t.Context(), 1) }()
		go func() { errs <- stops.Stop(t.Context(), 1) }()
		for range 2 {
			drivertest.WantError(t, <-errs, nil, "respond")
		}
	})
}
