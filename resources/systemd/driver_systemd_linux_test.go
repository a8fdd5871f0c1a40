//go:build systemd

package systemd

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/internal/base/testutil"
	"hacluster/internal/core/catalog"
	"hacluster/internal/core/incident/incidenttest"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

func TestSystemdStartsAndStops(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStart=sleep 1000")
	drivertest.WantStatus(t, d, false, false)
	drivertest.MustStart(t, d)
	drivertest.MustStart(t, d)
	st := drivertest.WantStatus(t, d, true, false)
	if !drivertest.Alive(st.PID) {
		t.Fatalf("pid %d does not run", st.PID)
	}
	if age := clock.Now().Sub(st.Since); age < 0 || age > time.Minute {
		t.Errorf("it was started %v ago", age)
	}
	if err := d.Stop(context.Background(), 8); err != nil {
		t.Fatal(err)
	}
	if err := d.Stop(context.Background(), 8); err != nil {
		t.Fatalf("stopping what is stopped: %v", err)
	}
	drivertest.WantStatus(t, d, false, false)
	if drivertest.Alive(st.PID) {
		t.Fatal("alive after Stop")
	}
}

func TestSystemdFailedJobReportsCause(t *testing.T) {
	d, unit := newTestUnit(t, "Type=oneshot\nExecStart=/bin/false")
	err := d.Start(context.Background(), 1)
	drivertest.WantError(t, err, errJobFailed, "result failed: exit status 1 (see: journalctl -u "+unit+")")
	drivertest.WantStatus(t, d, false, true)

	d, _ = newTestUnit(t, "ExecStartPre=/bin/false\nExecStart=sleep 1000")
	drivertest.WantError(t, d.Start(context.Background(), 1), errJobFailed, "exit status 1 from /bin/false")
}

func TestSystemdStartLimitIsReset(t *testing.T) {
	d, _ := newTestUnit(t, "Type=oneshot\nExecStart=/bin/false")
	for range 12 { // systemd's default limit is 5 starts in 10 seconds.
		if err := d.Start(context.Background(), 1); !strings.Contains(err.Error(), "exit status 1") {
			t.Fatal(err)
		}
	}
}

func TestSystemdStartHonorsDeadline(t *testing.T) {
	d, _ := newTestUnit(t, "Type=oneshot\nExecStart=sleep 1000")
	if err := d.Adopt(t.Context()); err != nil { // The reload must not use up the deadline.
		t.Fatal(err)
	}
	drivertest.WantError(t, d.Start(drivertest.Context(t, 2*time.Second), 1), context.DeadlineExceeded,
		"waiting for the systemd job")
	if st, err := d.Status(context.Background()); err != nil || !st.Pending || st.Running {
		t.Fatalf("got %+v, %v, want pending", st, err)
	}
	if err := d.Kill(context.Background()); err != nil {
		t.Fatal(err)
	}
	if st, err := d.Status(context.Background()); err != nil || st.Pending || st.Running {
		t.Fatalf("got %+v, %v, want nothing running", st, err)
	}
}

func TestSystemdExitWakesWatcher(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStart=sleep 1000")
	wakes := drivertest.Watch(t, d)
	for range 3 { // One subscription covers every run of the unit.
		drivertest.MustStart(t, d)
		drivertest.DrainWakes(wakes)
		drivertest.KillAndExpectWake(t, d, wakes)
		testutil.Eventually(t, "systemd has stopped the unit", func() bool {
			st, err := d.Status(context.Background())
			return err == nil && !st.Pending && st.PID == 0
		})
	}
}

// Signals also report the changes of a unit that has no main process.
func TestSystemdWakesWithoutMainProcess(t *testing.T) {
	d, _ := newTestUnit(t, "Type=oneshot\nRemainAfterExit=yes\nExecStart=true")
	wakes := drivertest.Watch(t, d)
	drivertest.DrainWakes(wakes)
	drivertest.MustStart(t, d)
	<-wakes
	drivertest.DrainWakes(wakes)
	drivertest.WantStatus(t, d, true, false)
	var took []time.Duration
	for range 10 {
		began := time.Now()
		if err := d.Stop(context.Background(), 1); err != nil {
			t.Fatal(err)
		}
		at := <-wakes
		took = append(took, at.Sub(began))
		drivertest.WantStatus(t, d, false, false)
		drivertest.MustStart(t, d)
		drivertest.DrainWakes(wakes)
	}
	t.Logf("stop call to wake: median %v", drivertest.Median(took))
}

func TestSystemdWatchSurvivesReexecAndBusRestart(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStart=sleep 1000")
	wakes := drivertest.Watch(t, d)
	for name, disturb := range map[string]string{
		"daemon-reload": "systemctl daemon-reload", "daemon-reexec": "systemctl daemon-reexec",
		"bus": "systemctl restart dbus",
	} {
		t.Run(name, func(t *testing.T) {
			drivertest.DrainWakes(wakes)
			if out, err := exec.Command("sh", "-c", disturb).CombinedOutput(); err != nil {
				t.Logf("%s: %v %s", disturb, err, out) // systemctl may fail because it loses its own connection.
			}
			testutil.Eventually(t, "systemd to be back", func() bool { _, err := d.Status(context.Background()); return err == nil })
			select {
			case <-wakes:
			case <-time.After(15 * time.Second):
				t.Fatal("no wake for what may have been missed")
			}
			drivertest.DrainWakes(wakes)
			drivertest.MustStart(t, d)
			drivertest.DrainWakes(wakes)
			if err := unix.Kill(drivertest.WantStatus(t, d, true, false).PID, unix.SIGKILL); err != nil {
				t.Fatal(err)
			}
			<-wakes
			testutil.Eventually(t, "failed", func() bool {
				st, err := d.Status(context.Background())
				return err == nil && st.Failed && !st.Pending
			})
		})
	}
}

// Root can reach systemd through its private socket while the bus is down.
func TestSystemdWithoutABusDaemon(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStart=sleep 1000")
	if err := d.Adopt(t.Context()); err != nil { // Keep the slow reload out of the measurement.
		t.Fatal(err)
	}
	drivertest.Shell(t, "systemctl stop dbus.socket dbus.service")
	t.Cleanup(func() { drivertest.Shell(t, "systemctl start dbus.socket dbus.service") })
	Close()
	for range 5 { // How the first bytes are split into reads differs between connections.
		began := time.Now()
		wakes := drivertest.Watch(t, d)
		<-wakes
		drivertest.MustStart(t, d)
		drivertest.DrainWakes(wakes)
		if err := unix.Kill(drivertest.WantStatus(t, d, true, false).PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		<-wakes
		drivertest.WantStatus(t, d, false, true)
		if took := time.Since(began); took >= dialTimeout {
			t.Errorf("took %v, want no wait for a bus that is not there", took)
		}
		if err := d.Kill(context.Background()); err != nil {
			t.Fatal(err)
		}
		Close()
	}
}

func TestSystemdDoesNotRestartAManagedUnit(t *testing.T) {
	d, unit := newTestUnit(t, "ExecStart=sleep 1000\nRestart=always\nRestartSec=50ms")
	drivertest.Shell(t, "systemctl start "+unit) // The unit is running before the cluster adopts it.
	w := incidenttest.Text(t, d.Conditions(context.Background()))
	if !strings.Contains(w, "has Restart=always") || strings.Contains(w, string(catalog.ServiceStartsAtBoot)) {
		t.Fatalf("warnings: got %q", w)
	}
	pid := drivertest.WantStatus(t, d, true, false).PID
	began := time.Now()
	if err := manage(context.Background(), unit, ""); err != nil {
		t.Fatal(err)
	}
	first := time.Since(began)
	stamp := func() string { return drivertest.Shell(t, "stat -c %y "+dropInPath(unit)) }
	written := stamp()
	began = time.Now()
	if err := manage(context.Background(), unit, ""); err != nil {
		t.Fatal(err)
	}
	t.Logf("manage took %v, the second time %v", first, time.Since(began))
	if stamp() != written {
		t.Fatal("the second manage wrote again")
	}
	if w := d.Conditions(context.Background()); len(w) > 0 {
		t.Fatalf("conditions while managed: %+v", w)
	}
	if now := drivertest.WantStatus(t, d, true, false).PID; now != pid {
		t.Fatal("manage restarted the unit")
	}
	if err := unix.Kill(pid, unix.SIGKILL); err != nil {
		t.Fatal(err)
	}
	testutil.Eventually(t, "failed for good", func() bool {
		st, _ := d.Status(context.Background())
		return st.Failed && !st.Pending && st.PID == 0
	})
	if st, _ := d.Status(context.Background()); st.Running {
		t.Fatal("restarted behind the cluster's back")
	}
	if err := errors.Join(d.Disown(t.Context()), d.Disown(t.Context())); err != nil {
		t.Fatal(err)
	}
	if got := drivertest.Shell(t, "systemctl show -p Restart "+unit); got != "Restart=always" {
		t.Fatalf("after unmanage: got %s", got)
	}
	if _, err := os.Stat(filepath.Dir(dropInPath(unit))); err == nil {
		t.Fatal("unmanage left its directory")
	}
}

// Our drop-in overrides a Restart= line from systemctl edit. The error names a drop-in that sorts after ours.
func TestSystemdManageReportsConflictingDropIn(t *testing.T) {
	d, unit := newTestUnit(t, "ExecStart=sleep 1000")
	dir := filepath.Join("/etc/systemd/system", unit+".d")
	t.Cleanup(func() { os.RemoveAll(dir) })
	drivertest.Shell(t, fmt.Sprintf("mkdir -p %[1]s; printf '[Service]\nRestart=always\n' > %[1]s/override.conf", dir))
	drivertest.Shell(t, "systemctl daemon-reload")
	drivertest.MustStart(t, d)
	drivertest.Shell(t, fmt.Sprintf("mv %s/override.conf %s/zzz.conf && systemctl daemon-reload", dir, dir))
	drivertest.WantError(t, manage(context.Background(), unit, ""), nil,
		"Restart=always still applies to the unit")
	drivertest.WantError(t, d.Start(context.Background(), 1), nil, "zzz.conf")
}

func TestSystemdKillLeavesNothing(t *testing.T) {
	for name, service := range map[string]string{
		"ignores SIGTERM":              "ExecStart=sh -c 'trap \"\" TERM; while :; do sleep 1; done'",
		"restarted by systemd":         "ExecStart=sleep 1000\nRestart=always\nRestartSec=0\n[Unit]\nStartLimitIntervalSec=0",
		"a stop command that hangs":    "ExecStart=sleep 1000\nExecStop=sleep 1000\nExecStopPost=sleep 1000",
		"children in their own groups": "ExecStart=sh -c 'setsid sleep 1000 & setsid sleep 1000 & exec sleep 1000'",
		"KillMode=process":             "KillMode=process\nExecStart=sh -c 'setsid sleep 1000 & exec sleep 1000'",
	} {
		t.Run(name, func(t *testing.T) {
			d, unit := newTestUnit(t, service)
			drivertest.Shell(t, "systemctl start "+unit)
			_, p, err := d.show(context.Background())
			if err != nil {
				t.Fatal(err)
			}
			dirs := proc.ServiceDirs(p.Cgroup, p.Slice, p.ID)
			if len(dirs) == 0 {
				t.Fatalf("no cgroup for %+v", p)
			}
			testutil.Eventually(t, "processes", func() bool {
				ps, err := proc.CgroupProcesses(dirs[0])
				return err == nil &&
					len(ps) > 0
			})
			ps, err := proc.CgroupProcesses(dirs[0])
			if err != nil {
				t.Fatal(err)
			}
			// The kill must also work on a stopped process.
			if err := unix.Kill(int(p.MainPID), unix.SIGSTOP); err != nil {
				t.Fatal(err)
			}
			began := time.Now()
			if err := d.Kill(context.Background()); err != nil {
				t.Fatal(err)
			}
			t.Logf("Kill took %v for %d processes", time.Since(began), len(ps))
			for _, q := range ps {
				if alive, _ := q.Alive(); alive {
					t.Errorf("process %d is alive", q.PID)
				}
			}
			if st, err := d.Status(context.Background()); err != nil || st.Running || st.Pending {
				t.Fatalf("got %+v, %v", st, err)
			}
		})
	}
}

func TestSystemdStopReportsLeftovers(t *testing.T) {
	d, _ := newTestUnit(t, "KillMode=process\nExecStart=sh -c 'setsid sleep 1000 & echo $! > %D/pid; exec sleep 1000'")
	drivertest.MustStart(t, d)
	var file string
	testutil.Eventually(t, "the child", func() bool {
		m, _ := filepath.Glob(filepath.Join(filepath.Dir(t.TempDir()), "*", "pid"))
		if len(m) == 1 {
			b, _ := os.ReadFile(m[0])
			file = strings.TrimSpace(string(b))
		}
		return file != ""
	})
	drivertest.WantError(t, d.Stop(context.Background(), 1), proc.ErrStillRunning, "1 of its processes are still running")
	if st := drivertest.WantStatus(t, d, false, true); !st.Leftovers {
		t.Fatalf("got %+v, want the child in it", st)
	}
	fresh, err := New(d.spec, drivertest.Log(t)) // This simulates a restart of the agent.
	if err != nil {
		t.Fatal(err)
	}
	if err := fresh.Kill(context.Background()); err != nil {
		t.Fatal(err)
	}
	if drivertest.Alive(drivertest.Atoi(t, file)) {
		t.Fatal("the child is alive after Kill")
	}
}

// A service may take minutes to start, or hang. The agent must be able to restart meanwhile, and must still
// stop first at shutdown.
func TestSystemdRestartsTheAgentWhileAServiceStarts(t *testing.T) {
	d, unit := newTestUnit(t, "Type=notify\nTimeoutStartSec=infinity\nExecStart=sleep 1000")
	file := filepath.Join("/etc/systemd/system", agentUnit)
	if drivertest.Shell(t, "systemctl show -p LoadState "+agentUnit) != "LoadState=not-found" {
		t.Skip("needs a machine without had")
	}
	text := "[Unit]\nWants=had.slice\nAfter=had.slice\n[Service]\nExecStart=sleep 1000\n"
	if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		drivertest.Shell(t, "systemctl kill -s KILL "+agentUnit+"; rm "+file+"; systemctl daemon-reload")
	})
	drivertest.Shell(t, "systemctl daemon-reload; systemctl start "+agentUnit)
	if err := manage(context.Background(), unit, ""); err != nil {
		t.Fatal(err)
	}
	drivertest.Shell(t, "systemctl start --no-block "+unit)
	testutil.Eventually(t, "the start", func() bool {
		st, err := d.Status(context.Background())
		return err == nil && st.Pending
	})
	drivertest.Shell(t, "timeout 30 systemctl restart "+agentUnit)
	if after := drivertest.Shell(t, "systemctl show -p After had.slice"); !strings.Contains(after, unit) {
		t.Errorf("had.slice has %s, want %s: the service would stop before the agent", after, unit)
	}
}

func TestSystemdWarnings(t *testing.T) {
	d, unit := newTestUnit(t, "ExecStart=sleep 1000")
	drivertest.Shell(t, "systemctl enable "+unit)
	if w := incidenttest.Text(t, d.Conditions(context.Background())); !strings.Contains(w,
		string(catalog.ServiceStartsAtBoot)) {
		t.Errorf("enabled: got %q", w)
	}
	none := newTestDriver(t, resources.Spec{Group: "web", Name: "none", Kind: resources.KindSystemd,
		Unit: "had-no-such-unit"})
	if w := incidenttest.Text(t, none.Conditions(context.Background())); !strings.Contains(w,
		"had-no-such-unit.service is not installed") {
		t.Errorf("not found: got %q", w)
	}
	drivertest.WantError(t, none.Start(context.Background(), 1), nil, "not found")
	if err := errors.Join(none.Stop(context.Background(), 1), none.Kill(context.Background())); err != nil {
		t.Errorf("nothing runs of a unit that is not there: got %v", err)
	}
	drivertest.Shell(t, "systemctl mask --runtime had-masked.service")
	t.Cleanup(func() { drivertest.Shell(t, "systemctl unmask --runtime had-masked.service") })
	masked := newTestDriver(t, resources.Spec{Group: "web", Name: "none", Kind: resources.KindSystemd,
		Unit: "had-masked"})
	if w := incidenttest.Text(t, masked.Conditions(context.Background())); !strings.Contains(w, "systemctl unmask had-masked.service") {
		t.Errorf("masked: got %q", w)
	}
	drivertest.WantError(t, masked.Start(context.Background(), 1), nil, "masked")
	if st := drivertest.WantStatus(t, masked, false, false); !strings.Contains(st.Ineligible,
		"systemctl unmask had-masked.service") {
		t.Errorf("masked: got %+v, want it ineligible", st)
	}
	once, _ := newTestUnit(t, "Type=oneshot\nExecStart=true")
	if w := incidenttest.Text(t, once.Conditions(context.Background())); !strings.Contains(w, "RemainAfterExit=yes") {
		t.Errorf("oneshot: got %q", w)
	}
}

func TestSystemdChecksSettingsWithoutQueryUntilTheyChange(t *testing.T) {
	d, unit := newTestUnit(t, "ExecStart=sleep 1000")
	if err := d.Adopt(t.Context()); err != nil {
		t.Fatal(err)
	}
	var events atomic.Int32
	var watcher sync.WaitGroup
	t.Cleanup(watcher.Wait)
	watcher.Go(func() { d.Watch(t.Context(), func() { events.Add(1) }) })
	testutil.Eventually(t, "subscribed", func() bool { return events.Load() > 0 })

	// A query would fail with this context. Late events of the adoption may make the first attempts query systemd.
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	testutil.Eventually(t, "no query after that of the status", func() bool {
		drivertest.WantStatus(t, d, false, false)
		return d.Adopt(canceled) == nil && len(d.Conditions(canceled)) == 0
	})

	before := events.Load()
	drivertest.Shell(t, "systemctl enable "+unit)
	testutil.Eventually(t, "an event for the reload", func() bool { return events.Load() > before })
	if w := incidenttest.Text(t, d.Conditions(t.Context())); !strings.Contains(w, string(catalog.ServiceStartsAtBoot)) {
		t.Errorf("enabled: got %q", w)
	}
}

func TestSystemdDetectsUmbrellaUnit(t *testing.T) {
	for service, umbrella := range map[string]bool{"Type=oneshot\nRemainAfterExit=yes\nExecStart=/bin/true": true,
		"ExecStart=sleep 1000": false} {
		d, unit := newTestUnit(t, service)
		server, part := newTestUnit(t, "ExecStart=sleep 1000\n[Unit]\nPartOf="+unit)
		if err := server.Start(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
		if why := UnmanageableReason(t.Context(), unit); strings.Contains(why, "manage "+part) != umbrella {
			t.Errorf("%q: %q", service, why)
		}
		if w := incidenttest.Text(t, d.Conditions(t.Context())); strings.Contains(w, string(catalog.UnitGroupsOthers)) != umbrella {
			t.Errorf("%q: warnings %q", service, w)
		}
	}
	if UnmanageableReason(t.Context(), "basic.target") == "" {
		t.Error("a target counts as a service")
	}
}

// systemd generates such units for scripts in /etc/init.d.
func TestSystemdWarnsAboutRemainAfterExit(t *testing.T) {
	for service, want := range map[string]bool{
		"Type=forking\nGuessMainPID=no\nExecStart=sh -c 'sleep 1000 &'": true,
		"Type=oneshot\nExecStart=sh -c 'sleep 1000 &'":                  true,
		"Type=oneshot\nExecStart=true":                                  false,
	} {
		d, _ := newTestUnit(t, "RemainAfterExit=yes\n"+service)
		drivertest.MustStart(t, d)
		w := incidenttest.Text(t, d.Conditions(t.Context()))
		if strings.Contains(w, string(catalog.UnitNeedsProbe)) != want {
			t.Errorf("%q: got %q", service, w)
		}
		d.spec.Probed = true
		if len(d.Conditions(t.Context())) > 0 {
			t.Errorf("%q, with a probe: got %+v", service, d.Conditions(t.Context()))
		}
	}
}

func newTestUnit(t *testing.T, service string) (*Driver, string) {
	t.Helper()
	d, unit := drivertest.InstallUnit(t, newWithDefaults, service)
	return d.(*Driver), unit
}
