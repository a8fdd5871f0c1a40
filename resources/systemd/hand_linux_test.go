package systemd

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/proc"
	"hacluster/internal/testutil"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// Who took a unit down decides whether it is started again. The truth must outlive the agent that saw it, for systemd
// forgets.
func TestSystemdKnowsWhoStoppedTheUnit(t *testing.T) {
	for name, c := range map[string]struct {
		service string
		end     func(t *testing.T, d *Driver, unit string)
		hand    bool
		failed  bool
	}{
		"systemctl stop": {"ExecStart=sleep 1000", func(t *testing.T, _ *Driver, unit string) {
			drivertest.Shell(t, "systemctl stop "+unit)
		}, true, false},
		"systemctl stop of a program that exits with 143": {"ExecStart=sh -c 'trap \"exit 143\" TERM; sleep 1000 & wait'",
			func(t *testing.T, _ *Driver, unit string) { drivertest.Shell(t, "sleep 0.2; systemctl stop "+unit) }, true, false},
		"the cluster": {"ExecStart=sleep 1000", func(t *testing.T, d *Driver, _ string) {
			if err := d.Stop(context.Background(), 1); err != nil {
				t.Fatal(err)
			}
		}, false, false},
		"the supervisor": {"ExecStart=sleep 1000", func(t *testing.T, d *Driver, _ string) {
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
			drivertest.Shell(t, "systemctl daemon-reload")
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
					if err == nil && p.settled() { // the driver sees a death before systemd does, and not how it ended
						st, err = d.Status(context.Background())
					}
					return err == nil && p.settled() && !st.Running && !st.Pending && !st.Leftovers
				})
				return st
			}
			if st := down(d); st.ManualStop != c.hand || st.Failed != c.failed {
				t.Fatalf("got %+v, want by hand %v, failed %v", st, c.hand, c.failed)
			}
			next, err := New(spec, drivertest.Log(t)) // the next agent
			if err != nil {
				t.Fatal(err)
			}
			drivertest.Shell(t, "systemctl daemon-reexec")
			if st := down(next); st.ManualStop != c.hand {
				t.Fatalf("the next agent: got %+v, want by hand %v", st, c.hand)
			}
			drivertest.Shell(t, "systemctl start "+unit)
			if st, err := next.Status(context.Background()); err != nil || st.ManualStop {
				t.Fatalf("started by hand: got %+v, %v", st, err)
			}
		})
	}
}

// A restart by hand is under way until the unit is active again; it is never a failure, and a start of the cluster's
// waits for it.
func TestSystemdRestartByHandIsNoFailure(t *testing.T) {
	trapped := filepath.Join(t.TempDir(), "trapped")
	// KillMode: or systemd may kill the sleep of the trap, too, and the stop has ended before anybody looks.
	old, unit := newTestUnit(t, "KillMode=mixed\nExecStartPre=sleep 0.5\n"+
		"ExecStart=sh -c 'trap \"sleep 0.5; exit 0\" TERM; touch "+trapped+"; sleep 1000 & wait'")
	old = keepingIn(old, t.TempDir())
	drivertest.MustStart(t, old)
	for _, err := os.Stat(trapped); err != nil; _, err = os.Stat(trapped) {
		time.Sleep(5 * time.Millisecond)
	}
	done := make(chan struct{})
	go func() { defer close(done); drivertest.Shell(t, "systemctl restart "+unit) }()
	byHand, asked := false, false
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
		if byHand = byHand || st.ManualStop; st.ManualStop && !st.Restarting {
			t.Fatalf("the restart is taken for a stop: got %+v", st)
		}
		if st.Pending && byHand && !asked { // systemd may show the new state a moment before its times
			asked = true
			drivertest.MustStart(t, old)
		}
	}
	if !byHand || !asked {
		t.Errorf("said to be by hand %v, asked to start meanwhile %v", byHand, asked)
	}
	drivertest.WantStatus(t, old, true, false)
}

// What was noted of one run says nothing of a later one, also when systemd has forgotten that one's times: after a
// start, and after a reboot of a container, whose boot id is that of its host.
func TestSystemdForgetsWhoStoppedAnEarlierRun(t *testing.T) {
	host, err := proc.BootID()
	if err != nil {
		t.Fatal(err)
	}
	boot, err := proc.SystemdBootID()
	if err != nil {
		t.Fatal(err)
	}
	forgotten := unitProps{Active: "inactive", Sub: "dead"}
	for name, c := range map[string]struct {
		boot string
		next unitProps // seen to run since; zero: none
		hand bool
	}{
		"down since":           {boot, unitProps{}, true},
		"the same run goes on": {boot, unitProps{Active: "active", unitTimes: unitTimes{Begun: 7}}, true},
		"started since":        {boot, unitProps{Active: "active", unitTimes: unitTimes{Begun: 8}}, false},
		"the container booted": {host + "/0", unitProps{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			d := &unitRuns{dir: t.TempDir(), log: drivertest.Log(t)}
			b, err := json.Marshal(ending{c.boot, 7, true})
			if err == nil {
				err = os.WriteFile(d.endingFile(), b, 0o644)
			}
			if err != nil {
				t.Fatal(err)
			}
			d.since(c.next)
			if got := d.byHand(t.Context(), forgotten); got != c.hand {
				t.Errorf("stopped by hand: got %v, want %v", got, c.hand)
			}
		})
	}
}

// A unit that the cluster stopped may belong to another group or resource afterwards. It was not stopped by hand for
// that.
func TestSystemdKnowsWhoStoppedAUnitUnderAnotherName(t *testing.T) {
	dir := t.TempDir()
	old := ForUnit("tomcat10.service", resources.Spec{RunDir: dir, Name: "tomcat"}, drivertest.Log(t)).runs
	next := ForUnit("tomcat10.service", resources.Spec{RunDir: dir, Name: "app"}, drivertest.Log(t)).runs
	inOrder := unitProps{Active: "inactive", Sub: "dead", Result: "success",
		unitTimes: unitTimes{Begun: 7, Came: 6, Entered: 7, Left: 8, MainStart: 6, MainExit: 9}}
	if !inOrder.inOrder() {
		t.Fatal("the unit was not stopped in order")
	}
	old.noteEnding(inOrder, false)
	if next.byHand(t.Context(), inOrder) {
		t.Error("the cluster's own stop is taken for one by hand")
	}
}

// S2 and L1: a stop by hand ends with the next start, also with one that fails before the main process runs.
func TestSystemdStartThatFailsIsNoStopByHand(t *testing.T) {
	old, unit := newTestUnit(t, "ExecStartPre=test ! -e %D/bad\nExecStart=sleep 1000")
	old = keepingIn(old, t.TempDir())
	drivertest.Watch(t, old)
	drivertest.MustStart(t, old)
	drivertest.Shell(t, "systemctl stop "+unit)
	if st := drivertest.WantStatus(t, old, false, false); !st.ManualStop {
		t.Fatalf("got %+v, want it stopped by hand", st)
	}
	drivertest.Shell(t, "touch $(systemctl cat "+unit+" | sed -n 's/.*-e //p')")
	drivertest.WantError(t, old.Start(context.Background(), 1), errJob, "")
	if st := drivertest.WantStatus(t, old, false, true); st.ManualStop {
		t.Fatalf("got %+v, want a failure", st)
	}
}

// The cluster's own stop is known as one also where nothing can be written.
func TestSystemdKnowsTheClustersStopWithoutAFile(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStart=sleep 1000")
	d = keepingIn(d, "/proc/none")
	drivertest.Watch(t, d)
	drivertest.MustStart(t, d)
	if err := d.Stop(context.Background(), 1); err != nil {
		t.Fatal(err)
	}
	if st := drivertest.WantStatus(t, d, false, false); st.ManualStop {
		t.Fatalf("got %+v, want the cluster's stop", st)
	}
}

// While systemd executes itself anew it drops questions and the results of jobs. An orderly stop goes on.
func TestSystemdStopSurvivesReexec(t *testing.T) {
	d, _ := newTestUnit(t, "ExecStart=sh -c 'trap \"sleep 3; exit 0\" TERM; sleep 1000 & wait'")
	drivertest.MustStart(t, d)
	end, ended := make(chan struct{}), make(chan struct{})
	go func() {
		defer close(ended)
		for {
			exec.Command("systemctl", "daemon-reexec").Run() // it may lose its own connection by it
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

// keepingIn is the same driver with another Spec.RunDir.
func keepingIn(d *Driver, dir string) *Driver {
	d.spec.RunDir = dir
	return ForUnit(d.unit, d.spec, d.log)
}

// The start ends between the cluster's look at the unit and its stop.
func TestSystemdKnowsTheClustersStopOfAQueuedStart(t *testing.T) {
	for _, askedMeanwhile := range []bool{true, false} {
		d, unit := newTestUnit(t, "ExecStart=sleep 1000")
		drivertest.Watch(t, d)
		done := d.runs.stopping(t.Context(), unitProps{Active: "inactive", Job: 1})
		drivertest.MustStart(t, d)
		if drivertest.Shell(t, "systemctl stop "+unit); askedMeanwhile {
			drivertest.WantStatus(t, d, false, false)
		}
		done()
		if st := drivertest.WantStatus(t, d, false, false); st.ManualStop {
			t.Errorf("asked meanwhile %t: %+v", askedMeanwhile, st)
		}
	}
}

// A status that was asked before a start may be read after the stop that follows it.
func TestALateStatusOfAnEarlierRunHidesNoStop(t *testing.T) {
	runs := unitRuns{unit: "a.service", dir: t.TempDir(), log: slog.New(slog.DiscardHandler)}
	var earlier, present unitProps
	earlier.Begun, present.Begun = 1, 2
	runs.noteEnding(present, false)
	runs.since(earlier)
	runs.noteEnding(earlier, true)
	if e, known := runs.lastEnding(present); !known || e.Hand {
		t.Errorf("the stop by the cluster is known: %t, as %+v", known, e)
	}
}

func TestUnitSaysWhenItWasStarted(t *testing.T) {
	micros := func(d time.Duration) uint64 { return uint64(d.Microseconds()) }
	unit := map[string]any{"ActiveState": "active", "ActiveEnterTimestampMonotonic": micros(90 * time.Second)}
	service := map[string]any{"ExecMainStartTimestampMonotonic": micros(60 * time.Second)}
	d := openOfSystemd(t, resources.Spec{Unit: "tomcat"})
	since := func() time.Time { return d.runs.since(parseProps(unit, service)) }

	first := since() // Type=notify: its start lasted 30 s, and counts as one by this agent would
	if want := clock.FromBoot(90*time.Second + clock.TotalSuspended()); first.Sub(want).Abs() > 5*time.Millisecond {
		t.Errorf("got %v off", first.Sub(want))
	}
	for range 100 {
		if again := since(); !again.Equal(first) {
			t.Fatalf("the same start is %v later when asked again", again.Sub(first))
		}
	}
	service["ExecMainStartTimestampMonotonic"] = micros(120 * time.Second)
	if next := since(); next.Sub(first) < 29*time.Second {
		t.Errorf("another main process: %v later, want 30s", next.Sub(first))
	}
	if none := d.runs.since(parseProps(map[string]any{"ActiveState": "active"}, nil)); !none.IsZero() {
		t.Errorf("a systemd that does not tell: %v", none)
	}
}
