//go:build systemd

package systemd

import (
	"context"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/base/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// Who stopped a unit decides whether it is restarted. The next agent must reach the same result, although
// systemd has dropped the evidence by then.
func TestSystemdDetectsManualStop(t *testing.T) {
	for name, c := range map[string]struct {
		service string
		end     func(t *testing.T, d *Driver, unit string)
		manual  bool
		failed  bool
	}{
		"systemctl stop": {"ExecStart=sleep 1000", func(t *testing.T, _ *Driver, unit string) {
			drivertest.Shell(t, "systemctl stop "+unit)
		}, true, false},
		"systemctl stop of a program that exits with 143": {"ExecStart=sh -c 'trap \"exit 143\" TERM; sleep 1000 & wait'",
			func(t *testing.T, _ *Driver, unit string) {
				testutil.Eventually(t, "the shell has set its trap and started its child", func() bool {
					return drivertest.Shell(t, "pgrep -P $(systemctl show -P MainPID "+unit+") || true") != ""
				})
				drivertest.Shell(t, "systemctl stop "+unit)
			}, true, false},
		"the cluster": {"ExecStart=sleep 1000", func(t *testing.T, d *Driver, _ string) {
			if err := d.Stop(context.Background(), 1); err != nil {
				t.Fatal(err)
			}
		}, false, false},
		// Kill asks systemd to stop the unit and also sends SIGKILL, so either SIGTERM or SIGKILL ends the process.
		// With SuccessExitStatus, systemd reports a clean exit in both cases, as it does after systemctl stop.
		"the supervisor": {"ExecStart=sleep 1000\nSuccessExitStatus=SIGKILL", func(t *testing.T, d *Driver, _ string) {
			other, err := New(d.spec, drivertest.Log(t))
			if err == nil {
				err = other.Kill(context.Background())
			}
			if err != nil {
				t.Fatal(err)
			}
		}, false, false},
		"itself": {"ExecStart=sleep 0.3", func(*testing.T, *Driver, string) {}, false, false},
		"kill -9": {"ExecStart=sleep 1000", func(t *testing.T, _ *Driver, unit string) {
			drivertest.Shell(t, "systemctl kill -s KILL "+unit)
		}, false, true},
		"itself, and says that it stops": {"Type=notify\n" +
			"NotifyAccess=all\nExecStart=sh -c 'systemd-notify --ready; sleep 1; systemd-notify STOPPING=1; sleep 0.3'",
			func(*testing.T, *Driver, string) {}, false, false},
		"the end of a unit it is bound to": {"ExecStart=sleep 1000\n[Unit]\nBindsTo=%U-other.service\nAfter=%U-other.service",
			func(t *testing.T, _ *Driver, unit string) {
				drivertest.Shell(t, "systemctl kill -s KILL "+unit+"-other")
			}, false, false},
		"systemctl stop of a unit it is bound to": {"ExecStart=sleep 1000\n[Unit]\n" +
			"BindsTo=%U-other.service\nAfter=%U-other.service",
			func(t *testing.T, _ *Driver, unit string) { drivertest.Shell(t, "systemctl stop "+unit+"-other") }, true, false},
	} {
		t.Run(name, func(t *testing.T) {
			old, unit := newTestUnit(t, c.service)
			other := "/run/systemd/system/" + unit + "-other.service"
			if err := os.WriteFile(other, []byte("[Service]\nExecStart=sleep 1000\n"), 0o644); err != nil {
				t.Fatal(err)
			}
			t.Cleanup(func() { drivertest.Shell(t, "systemctl stop "+unit+"-other; rm "+other) })
			spec := old.spec
			spec.RunDir = t.TempDir()
			drv, err := New(spec, drivertest.Log(t))
			if err != nil {
				t.Fatal(err)
			}
			d := drv.(*Driver)
			wakes := drivertest.Watch(t, d)
			drivertest.MustStart(t, d)
			drivertest.DrainWakes(wakes)
			c.end(t, d, unit)
			down := func(d resources.Driver) (st resources.Status) {
				testutil.Eventually(t, "systemd to say that the unit is down", func() bool {
					_, p, err := showUnit(context.Background(), unit)
					if err == nil && p.isStopped() { // Only then does the status show how the unit stopped.
						st, err = d.Status(context.Background())
					}
					return err == nil && p.isStopped() && !st.Running && !st.Pending && !st.Leftovers
				})
				return st
			}
			if st := down(d); st.ManualStop != c.manual || st.Failed != c.failed {
				t.Fatalf("got %+v, want manual stop %v, failed %v", st, c.manual, c.failed)
			}
			next, err := New(spec, drivertest.Log(t)) // This is the driver of the next agent.
			if err != nil {
				t.Fatal(err)
			}
			drivertest.Shell(t, "systemctl daemon-reexec")
			if st := down(next); st.ManualStop != c.manual {
				t.Fatalf("the next agent: got %+v, want manual stop %v", st, c.manual)
			}
			drivertest.Shell(t, "systemctl start "+unit)
			if st, err := next.Status(context.Background()); err != nil || st.ManualStop {
				t.Fatalf("started manually: got %+v, %v", st, err)
			}
		})
	}
}

// A manual restart is pending until the unit is active again. It never counts as a failure, and Start waits
// for it.
func TestSystemdManualRestartIsNotFailure(t *testing.T) {
	trapped := filepath.Join(t.TempDir(), "trapped")
	// Without KillMode=mixed, systemd may also kill the sleep in the trap, and the stop would be too short to
	// observe.
	old, unit := newTestUnit(t, "KillMode=mixed\nExecStartPre=sleep 0.5\n"+
		"ExecStart=sh -c 'trap \"sleep 0.5; exit 0\" TERM; touch "+trapped+"; sleep 1000 & wait'")
	old = withRunDir(old, t.TempDir())
	drivertest.MustStart(t, old)
	for _, err := os.Stat(trapped); err != nil; _, err = os.Stat(trapped) {
		time.Sleep(5 * time.Millisecond)
	}
	done := make(chan struct{})
	go func() { defer close(done); drivertest.Shell(t, "systemctl restart "+unit) }()
	sawManualStop, asked := false, false
	for ended := false; !ended; {
		select {
		case <-done:
			ended = true
		case <-time.After(5 * time.Millisecond):
		}
		st, err := old.Status(context.Background())
		if err != nil || st.Failed || !st.Running && !st.Pending {
			t.Fatalf("during the restart: got %+v, %v", st, err)
		}
		sawManualStop = sawManualStop || st.ManualStop
		if st.ManualStop && !st.Restarting {
			t.Fatalf("the restart is taken for a stop: got %+v", st)
		}
		if st.Pending && sawManualStop && !asked { // systemd may report the new state before its timestamps.
			asked = true
			drivertest.MustStart(t, old)
		}
	}
	if !sawManualStop || !asked {
		t.Errorf("said to be by hand %v, asked to start meanwhile %v", sawManualStop, asked)
	}
	drivertest.WantStatus(t, old, true, false)
}

// S2 and L1: the next start clears a manual stop, even if it fails before the main process runs.
func TestSystemdFailedStartClearsManualStop(t *testing.T) {
	old, unit := newTestUnit(t, "ExecStartPre=test ! -e %D/bad\nExecStart=sleep 1000")
	old = withRunDir(old, t.TempDir())
	drivertest.Watch(t, old)
	drivertest.MustStart(t, old)
	drivertest.Shell(t, "systemctl stop "+unit)
	if st := drivertest.WantStatus(t, old, false, false); !st.ManualStop {
		t.Fatalf("got %+v, want it stopped manually", st)
	}
	drivertest.Shell(t, "touch $(systemctl cat "+unit+" | sed -n 's/.*-e //p')")
	drivertest.WantError(t, old.Start(context.Background(), 1), errJobFailed, "")
	if st := drivertest.WantStatus(t, old, false, true); st.ManualStop {
		t.Fatalf("got %+v, want a failure", st)
	}
}

// A stop by the cluster is recognized even if the record cannot be saved.
func TestSystemdClusterStopWithUnwritableRunDir(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStart=sleep 1000")
	d = withRunDir(d, "/proc/none")
	drivertest.Watch(t, d)
	drivertest.MustStart(t, d)
	if err := d.Stop(context.Background(), 1); err != nil {
		t.Fatal(err)
	}
	if st := drivertest.WantStatus(t, d, false, false); st.ManualStop {
		t.Fatalf("got %+v, want the cluster's stop", st)
	}
}

// systemd drops requests and job results while it re-executes itself. A graceful stop must still succeed.
func TestSystemdStopSurvivesReexec(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStart=sh -c 'trap \"sleep 3; exit 0\" TERM; sleep 1000 & wait'")
	drivertest.MustStart(t, d)
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			exec.Command("systemctl", "daemon-reexec").Run() // systemctl may fail because it loses its own connection.
			select {
			case <-end:
				return
			case <-time.After(100 * time.Millisecond):
			}
		}
	}()
	defer func() { close(end); <-ended }()
	time.Sleep(300 * time.Millisecond)
	for range 20 {
		if _, err := d.Status(drivertest.Context(t, 30*time.Second)); err != nil {
			t.Fatal(err)
		}
	}
	if err := d.Stop(drivertest.Context(t, time.Minute), 1); err != nil {
		t.Fatal(err)
	}
	drivertest.WantStatus(t, d, false, false)
	drivertest.MustStart(t, d)
	drivertest.WantStatus(t, d, true, false)
}

// withRunDir returns a driver for the same unit with another Spec.RunDir.
func withRunDir(d *Driver, dir string) *Driver {
	d.spec.RunDir = dir
	return ForUnit(d.unit, d.spec, d.log)
}

// The start job completes after the cluster has queried the unit but before it stops the unit.
func TestSystemdClusterStopOfQueuedStart(t *testing.T) {
	for _, askedMeanwhile := range []bool{true, false} {
		d, unit := newTestUnit(t, "ExecStart=sleep 1000")
		drivertest.Watch(t, d)
		done := d.runs.beginClusterStop(t.Context(), unitProps{ActiveState: "inactive", Job: 1})
		drivertest.MustStart(t, d)
		drivertest.Shell(t, "systemctl stop "+unit)
		if askedMeanwhile {
			drivertest.WantStatus(t, d, false, false)
		}
		done()
		if st := drivertest.WantStatus(t, d, false, false); st.ManualStop {
			t.Errorf("asked meanwhile %t: %+v", askedMeanwhile, st)
		}
	}
}

// The main process never starts, so systemd still shows the run that the administrator has stopped.
func TestSystemdRestartThatFailsBeforeExecStartIsNoManualStop(t *testing.T) {
	broken := filepath.Join(t.TempDir(), "broken")
	d, unit := newTestUnit(t, "ExecStartPre=test ! -e "+broken+"\nExecStart=sleep 1000")
	drivertest.Watch(t, d)
	drivertest.MustStart(t, d)
	drivertest.Shell(t, "systemctl stop "+unit)
	if st, err := d.Status(t.Context()); err != nil || !st.ManualStop {
		t.Fatalf("after the stop: got %+v, %v", st, err)
	}

	drivertest.Shell(t, "touch "+broken+"; ! systemctl start "+unit)
	if st, err := d.Status(t.Context()); err != nil || st.ManualStop || !st.Failed {
		t.Errorf("after the failed start: got %+v, %v", st, err)
	}
	drivertest.Shell(t, "systemctl reset-failed "+unit)
	if st, err := d.Status(t.Context()); err != nil || st.ManualStop {
		t.Errorf("after the cleanup: got %+v, %v", st, err)
	}
}
