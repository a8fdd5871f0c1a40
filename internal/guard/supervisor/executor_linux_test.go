package supervisor

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"hacluster/internal/base/clock"
)

// S2: a successor had a lease and the watchdog, and was killed. Only a reset stops its exclusive services.
func TestExecutorKeepsWatchdogOfKilledSuccessorArmed(t *testing.T) {
	until, dir := clock.Now(), t.TempDir()
	o := executorInput{LeaseFile: filepath.Join(dir, "lease"), Watchdog: sharedWatchdog{Device: filepath.Join(dir, "missing")}}
	successor, _ := OpenLeaseFile(o.LeaseFile, until, time.Minute)
	defer successor.Close()
	successor.Write(until.Add(time.Second))
	// Opening the device fails.
	touches := func() bool { return o.releaseUnlessSucceeded(until, slog.New(slog.DiscardHandler)) != nil }
	if !touches() {
		t.Error("it stays armed, although the successor is configured without it")
	}
	if err := os.WriteFile(watchdogMarkerPath(o.LeaseFile), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	if touches() {
		t.Error("it is disarmed, although the successor has fed it and has not ended in order")
	}
}
