package systemd

import (
	"encoding/json"
	"log/slog"
	"os"
	"testing"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
	"hacluster/resources"
	"hacluster/resources/drivertest"
)

// A stop record must not apply to a later run whose timestamps systemd has dropped. That includes a run after
// the reboot of a container, which keeps the boot ID of its host.
func TestStopRecordAppliesToOneRun(t *testing.T) {
	host, err := proc.BootID()
	if err != nil {
		t.Fatal(err)
	}
	boot, err := proc.SystemdBootID()
	if err != nil {
		t.Fatal(err)
	}
	forgotten := unitProps{ActiveState: "inactive", SubState: "dead"}
	for name, c := range map[string]struct {
		boot   string
		next   unitProps // run that was observed after the record, if any
		manual bool
	}{
		"down since":           {boot, unitProps{}, true},
		"the same run goes on": {boot, unitProps{ActiveState: "active", RunStart: 7}, true},
		"started since":        {boot, unitProps{ActiveState: "active", RunStart: 8}, false},
		"the container booted": {host + "/0", unitProps{}, false},
	} {
		t.Run(name, func(t *testing.T) {
			d := &runTracker{dir: t.TempDir(), log: drivertest.Log(t)}
			b, err := json.Marshal(stopRecord{c.boot, 7, true})
			if err == nil {
				err = os.WriteFile(d.stopFile(), b, 0o644)
			}
			if err != nil {
				t.Fatal(err)
			}
			d.startTime(c.next)
			if got := d.isManualStop(t.Context(), forgotten); got != c.manual {
				t.Errorf("stopped manually: got %v, want %v", got, c.manual)
			}
		})
	}
}

// A stop by the cluster must not look manual after the unit has moved to another resource.
func TestStopRecordSurvivesResourceRename(t *testing.T) {
	dir := t.TempDir()
	old := ForUnit("tomcat10.service", resources.Spec{RunDir: dir, Name: "tomcat"}, drivertest.Log(t)).runs
	next := ForUnit("tomcat10.service", resources.Spec{RunDir: dir, Name: "app"}, drivertest.Log(t)).runs
	inOrder := unitProps{ActiveState: "inactive", SubState: "dead", Result: "success",
		RunStart: 7, InactiveExit: 6, ActiveEnter: 7, ActiveExit: 8, MainStart: 6, MainExit: 9}
	if !inOrder.looksLikeRequestedStop() {
		t.Fatal("the unit was not stopped in order")
	}
	old.recordStop(inOrder, false)
	if next.isManualStop(t.Context(), inOrder) {
		t.Error("the cluster's own stop is taken for one by hand")
	}
}

// A status that was requested before a start may be processed after the following stop.
func TestStaleStatusKeepsStopRecord(t *testing.T) {
	runs := runTracker{unit: "a.service", dir: t.TempDir(), log: slog.New(slog.DiscardHandler)}
	var earlier, present unitProps
	earlier.RunStart, present.RunStart = 1, 2
	runs.recordStop(present, false)
	runs.startTime(earlier)
	runs.recordStop(earlier, true)
	if e, known := runs.findStop(present); !known || e.Manual {
		t.Errorf("the stop by the cluster is known: %t, as %+v", known, e)
	}
}

func TestUnitStartTime(t *testing.T) {
	micros := func(d time.Duration) uint64 { return uint64(d.Microseconds()) }
	unit := map[string]any{"ActiveState": "active", "ActiveEnterTimestampMonotonic": micros(90 * time.Second)}
	service := map[string]any{"ExecMainStartTimestampMonotonic": micros(60 * time.Second)}
	d := newTestDriver(t, resources.Spec{Unit: "tomcat"})
	since := func() time.Time { return d.runs.startTime(parseProps(unit, service)) }

	first := since() // With Type=notify, the run counts from when the unit became active.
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
	if none := d.runs.startTime(parseProps(map[string]any{"ActiveState": "active"}, nil)); !none.IsZero() {
		t.Errorf("a systemd that does not tell: %v", none)
	}
}

func TestStartBeginsBeforeItsFirstProcess(t *testing.T) {
	const second = 1_000_000
	p := unitProps{Condition: 10 * second, InactiveExit: 30 * second, Launch: unitLaunch{Invocation: "01"}}
	if forked := bootTime(20 * second); p.boundary().Began.After(forked) {
		t.Error("a process that systemd forked before it recorded the start does not belong to that start")
	}
}
