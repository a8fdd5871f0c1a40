//go:build systemd

package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/resources/drivertest"
)

// newContainerUnit returns the driver for a unit whose container is a scope in a new slice, as with Docker and Podman.
func newContainerUnit(t *testing.T) *Driver {
	t.Helper()
	slice := fmt.Sprintf("hadtest%d.slice", time.Now().UnixNano())
	d, _ := newTestUnit(t, "ExecStart=systemd-run --scope --slice="+slice+" sleep 1000")
	d.spec.Cgroup = slice
	t.Cleanup(func() {
		if err := errors.Join(d.Kill(context.Background()), d.slice().Open()); err != nil {
			t.Error(err)
		}
		_, _ = removeDropIn(slice)
		d.spec.Cgroup = ""
	})
	return d
}

// canContainerExecute starts a container behind the unit's back, as a daemon does, and reports whether it executes.
func canContainerExecute(t *testing.T, d *Driver) (executed bool) {
	t.Helper()
	proof := filepath.Join(t.TempDir(), "executed")
	container := exec.Command("systemd-run", "--scope", "--slice="+d.spec.Cgroup, "touch", proof)
	if err := container.Start(); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "the container has executed or is frozen", func() bool {
		_, err := os.Stat(proof)
		executed = err == nil
		contents, _ := d.slice().Contents()
		return executed || (len(contents.Containers) > 0 && d.slice().IsFrozen())
	})
	_ = container.Process.Kill()
	_ = container.Wait()
	return executed
}

func mustStop(t *testing.T, d *Driver) {
	t.Helper()
	if err := d.Stop(drivertest.Context(t, 30*time.Second), 1); err != nil {
		t.Fatal(err)
	}
}

// S2: a stop may interrupt `docker run`, and dockerd then completes the start after the group was released.
func TestSystemdContainerCannotExecuteAfterStop(t *testing.T) {
	d := newContainerUnit(t)
	mustStop(t, d)
	if canContainerExecute(t, d) {
		t.Error("a container executed after a stop that came before the first container")
	}
	drivertest.MustStart(t, d)
	mustStop(t, d)
	drivertest.WantStatus(t, d, false, false)
	drivertest.Shell(t, "systemctl daemon-reload")
	if canContainerExecute(t, d) {
		t.Error("a container executed after the stop of a running unit")
	}
	drivertest.Shell(t, "timeout 20 systemctl stop "+d.spec.Cgroup) // A closed slice must not delay a shutdown.
}

// A closed slice is the normal state on a standby, so it must not obstruct the administrator.
func TestSystemdSliceReopensAfterStop(t *testing.T) {
	for name, reopen := range map[string]func(*testing.T, *Driver) error{
		"start": func(t *testing.T, d *Driver) error { return d.Start(t.Context(), 2) },
		"manual start": func(t *testing.T, d *Driver) error {
			drivertest.Shell(t, "systemctl start "+d.unit)
			return d.waitForContainer(drivertest.Context(t, 30*time.Second))
		},
		"removal from the configuration": func(t *testing.T, d *Driver) error { return d.Disown(t.Context()) },
		"uninstall": func(*testing.T, *Driver) error {
			_, err := UnmanageAll()
			return err
		},
	} {
		t.Run(name, func(t *testing.T) {
			d := newContainerUnit(t)
			drivertest.MustStart(t, d)
			mustStop(t, d)
			if !d.slice().IsFrozen() {
				t.Fatal("the slice is open after the stop")
			}
			if err := reopen(t, d); err != nil {
				t.Fatal(err)
			}
			if !canContainerExecute(t, d) {
				t.Error("the slice is still closed")
			}
		})
	}
}
