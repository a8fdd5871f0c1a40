package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"

	"hacluster/internal/proc"
	"hacluster/internal/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// deaf puts a systemd in place that never answers.
func deaf(t *testing.T) {
	old := busConnect
	busConnect = func(ctx context.Context) (*sdbus.Conn, error) {
		<-ctx.Done()
		return nil, fmt.Errorf("%w: %w", ErrNoSystemd, ctx.Err())
	}
	booted := bootedBySystemd
	bootedBySystemd = t.TempDir()
	t.Cleanup(func() { busConnect, bootedBySystemd = old, booted })
}

// inMadeUnit makes the cgroup of a service in one hierarchy, as systemd would, with one process in it.
func inMadeUnit(t *testing.T, mount string) (d *Driver, dir string, running func() bool) {
	t.Helper()
	unit := fmt.Sprintf("had-test-%d.service", time.Now().UnixNano())
	root := filepath.Join(mount, proc.SystemdCgroup())
	if _, err := os.Stat(filepath.Join(root, "cgroup.procs")); err != nil {
		t.Skipf("this machine has no cgroup hierarchy of systemd at %s", mount)
	}
	slice := filepath.Join(root, "hadtest.slice")
	dir = filepath.Join(slice, "hadtest-a.slice", unit)
	if err := os.MkdirAll(filepath.Join(dir, "below"), 0o755); err != nil {
		t.Skip("needs cgroups that can be made: ", err)
	}
	cmd := exec.Command("sh", "-c", "trap '' TERM; read go; setsid sleep 300 & exec sleep 300")
	in, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	go cmd.Wait()
	t.Cleanup(func() {
		syscall.Kill(-cmd.Process.Pid, syscall.SIGKILL)
		for range 100 {
			if os.Remove(filepath.Join(dir, "below")); os.Remove(dir) == nil {
				break
			}
			time.Sleep(10 * time.Millisecond)
		}
		os.Remove(filepath.Dir(dir))
		os.Remove(slice)
	})
	if err := os.WriteFile(filepath.Join(dir, "below", "cgroup.procs"), fmt.Append(nil, cmd.Process.Pid), 0); err != nil {
		t.Skip("needs cgroups that can be filled: ", err)
	}
	fmt.Fprintln(in, "go")
	running = func() bool {
		procs, err := proc.CgroupProcesses(dir)
		return err == nil && len(procs) > 0
	}
	for range 200 {
		if procs, _ := proc.CgroupProcesses(dir); len(procs) == 2 {
			break
		}
		time.Sleep(10 * time.Millisecond)
	}
	drv, err := withLimits(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd, Unit: unit,
		StopBudget: 2 * time.Second}, drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	return drv.(*Driver), dir, running
}

// S2: at the end of a lease a unit is killed also when systemd or the bus says nothing, within the stop budget, and
// what is said of it is what the kernel says.
func TestAUnitIsKilledWithoutSystemd(t *testing.T) {
	for _, mount := range proc.ServiceMounts {
		t.Run(strings.ReplaceAll(strings.TrimPrefix(mount, "/sys/fs/"), "/", " "), func(t *testing.T) {
			d, _, running := inMadeUnit(t, mount)
			deaf(t)
			if !running() {
				t.Fatal("the unit does not run")
			}
			begun := time.Now()
			if err := d.Kill(t.Context()); err != nil {
				t.Error(err)
			}
			if took := time.Since(begun); took > d.spec.StopBudget {
				t.Errorf("took %v of %v", took, d.spec.StopBudget)
			} else {
				t.Log("took", took)
			}
			if running() {
				t.Error("proven dead, and something of it runs")
			}
			begun = time.Now()
			if err := d.Kill(t.Context()); err != nil || time.Since(begun) > d.spec.StopBudget {
				t.Errorf("a unit of which nothing runs: %v after %v", err, time.Since(begun))
			}
		})
	}
}

func TestWhatIsNoServiceIsNotTakenForDead(t *testing.T) {
	deaf(t)
	d, err := withLimits(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd, Unit: "x.scope",
		StopBudget: 200 * time.Millisecond},
		drivertest.Log(t))
	if err != nil {
		t.Fatal(err)
	}
	if err := d.Kill(t.Context()); err == nil {
		t.Error("a unit that nobody could ask about is said to be dead")
	}
	old := proc.ServiceMounts
	proc.ServiceMounts = []string{t.TempDir()}
	defer func() { proc.ServiceMounts = old }()
	if _, err := proc.ServiceCgroups("x.service"); err == nil {
		t.Error("a machine without cgroups is said to have none of the unit")
	}
}

func TestUnitCgroupsAreFoundInSlicesOnly(t *testing.T) {
	old := proc.ServiceMounts
	proc.ServiceMounts = []string{t.TempDir()}
	defer func() { proc.ServiceMounts = old }()
	root := filepath.Join(proc.ServiceMounts[0], proc.SystemdCgroup())
	want := []string{filepath.Join(root, "a.slice", "a-b.slice", "x.service"),
		filepath.Join(root, "system.slice", "x.service")}
	for _, dir := range append([]string{filepath.Join(root, "system.slice", "other.service", "x.service"),
		filepath.Join(root, "user.slice")}, want...) {
		if err := os.MkdirAll(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	if err := os.WriteFile(filepath.Join(root, "cgroup.procs"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if got, err := proc.ServiceCgroups("x.service"); err != nil || !slices.Equal(got, want) {
		t.Errorf("got %q, %v\nwant %q", got, err, want)
	}
	if got, err := proc.ServiceCgroups("y.service"); err != nil || len(got) != 0 {
		t.Errorf("a unit without processes: %q, %v", got, err)
	}
}

// With the real one: systemd is deaf for us, and the unit dies all the same.
func TestSystemdUnitIsKilledWithoutTheBus(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStart=sh -c 'trap \"\" TERM; setsid sleep 1000 & while :; do sleep 1; done'")
	if err := d.Start(drivertest.Context(t, 10*time.Second), 1); err != nil {
		t.Fatal(err)
	}
	t.Run("deaf", func(t *testing.T) {
		deaf(t)
		if err := d.Kill(drivertest.Context(t, 5*time.Second)); err != nil {
			t.Error(err)
		}
	})
	for end := time.Now().Add(5 * time.Second); ; time.Sleep(20 * time.Millisecond) {
		left, err := d.Left(drivertest.Context(t, 5*time.Second))
		if err == nil && left.None() {
			return
		}
		if time.Now().After(end) {
			t.Fatal("systemd says that something is left: ", errors.Join(err, left.err()))
		}
	}
}

// S2: the configuration names a unit by an alias. systemd is deaf, and the unit dies all the same; its signals arrive.
func TestSystemdUnitIsKnownByAnAlias(t *testing.T) {
	old, unit := newTestUnit(t, "ExecStart=sleep 1000")
	link := "/etc/systemd/system/alias-" + unit
	drivertest.Shell(t, "ln -s "+unit+" "+link+"; systemctl daemon-reload")
	t.Cleanup(func() { os.Remove(link) })
	drv, err := withLimits(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd, Unit: filepath.Base(link),
		StopBudget: 10 * time.Second}, drivertest.Log(t))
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
	t.Run("deaf", func(t *testing.T) {
		deaf(t)
		if err := d.Kill(drivertest.Context(t, 10*time.Second)); err != nil || drivertest.Alive(pid) {
			t.Errorf("got %v, alive %v", err, drivertest.Alive(pid))
		}
	})
}

// S2: an update of a package renames a unit that runs, and leaves a link. Its cgroup keeps the former name.
func TestSystemdUnitIsKilledAfterItWasRenamed(t *testing.T) {
	old, unit := newTestUnit(t, "ExecStart=sleep 1000")
	drivertest.Shell(t, "systemctl start "+unit)
	pid := drivertest.WantStatus(t, old, true, false).PID
	drivertest.Shell(t, fmt.Sprintf(`cd "$(dirname "$(systemctl show -P FragmentPath %s)")"; mv %[1]s new-%[1]s; `+
		"ln -s new-%[1]s %[1]s; systemctl daemon-reload", unit))
	d, err := withLimits(resources.Spec{Group: "g", Name: "u", Kind: resources.KindSystemd, Unit: unit,
		StopBudget: 10 * time.Second}, drivertest.Log(t)) // as the supervisor makes it, only now
	if err != nil {
		t.Fatal(err)
	}
	t.Run("deaf", func(t *testing.T) {
		deaf(t)
		if err := d.Kill(drivertest.Context(t, 10*time.Second)); err != nil || drivertest.Alive(pid) {
			t.Errorf("got %v, alive %v", err, drivertest.Alive(pid))
		}
	})
}

// L1: systemd keeps such a unit in the state reloading until the command of the reload ends.
func TestSystemdUnitThatDiesWhileItReloadsHasFailed(t *testing.T) {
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

// L1: as when /run is full. Only a restart by systemd could make a service run twice.
func TestSystemdUnitStartsWithoutItsDropInIfThatIsSafe(t *testing.T) {
	for _, c := range []struct {
		restart           string
		everyNode, starts bool
	}{{"no", false, true}, {"always", true, true}, {"always", false, false}} {
		d, unit := newTestUnit(t, "ExecStart=sleep 1000\nRestart="+c.restart)
		d.spec.EveryNode = c.everyNode
		inTheWay := filepath.Dir(dropIn(unit))
		drivertest.Shell(t, "rm -rf "+inTheWay+"; touch "+inTheWay)
		if err := d.Start(t.Context(), 1); (err == nil) != c.starts {
			t.Errorf("%+v: %v", c, err)
		}
		os.Remove(inTheWay)
	}
}

// L1: until a start has failed, no other node gets the group.
func TestAStartDoesNotWaitLongForASystemdThatIsSilent(t *testing.T) {
	deaf(t)
	synctest.Test(t, func(t *testing.T) {
		begun := time.Now()
		d := ForUnit("a.service", resources.Spec{PendingTimeout: 3 * time.Minute}, drivertest.Log(t))
		err := d.attended(t.Context(), func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
		if took := time.Since(begun); !strings.Contains(err.Error(), "does not answer") || took != jobLook+silentFor {
			t.Errorf("after %s: %v", took, err)
		}
	})
}

// L1: the agent would stop itself, again at each start.
func TestSystemdTheAgentAndWhatItRequiresAreNoResources(t *testing.T) {
	_, needed := newTestUnit(t, "ExecStart=sleep 1000")
	_, other := newTestUnit(t, "ExecStart=sleep 1000")
	file := filepath.Join(runtimeUnits, agentUnit)
	drivertest.Shell(t, fmt.Sprintf(`printf '[Unit]\nRequires=%s\n[Service]\nExecStart=sleep 1\n' >%s; `+
		"systemctl daemon-reload", needed, file))
	t.Cleanup(func() { drivertest.Shell(t, "rm "+file+"; systemctl daemon-reload") })
	for unit, refused := range map[string]bool{"had": true, "had@b.service": true, needed: true, other: false} {
		if why := UnmanageableReason(t.Context(), unit); strings.Contains(why, "stop itself") != refused {
			t.Errorf("%s: %q", unit, why)
		}
	}
}

// L1: systemd has accepted the job, and falls silent then.
func TestSystemdThatFallsSilentEndsAStartAndAStop(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStartPre=sleep 1000\nExecStart=sleep 1000")
	stops, _ := newTestUnit(t, "ExecStart=sleep 1000\nExecStop=sleep 1000")
	drivertest.MustStart(t, stops)
	d.spec.PendingTimeout, stops.spec.PendingTimeout = 3*silentFor, 3*silentFor
	t.Run("deaf", func(t *testing.T) {
		deaf(t)
		errs := make(chan error)
		go func() { errs <- d.Start(t.Context(), 1) }()
		go func() { errs <- stops.Stop(t.Context(), 1) }()
		for range 2 {
			drivertest.WantError(t, <-errs, nil, "systemd does not answer")
		}
	})
}
