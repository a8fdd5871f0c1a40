package supervisor

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/clock"
	"hacluster/internal/supervisor/deadline"
)

// The main thread never exits, and /proc/self shows its network namespace. Reserve it, so that no test moves
// it to another namespace.
func init() { runtime.LockOSThread() }

// L3: the executor releases nothing before the lease expires, because the next agent may be starting.
func TestExecutorWaitsForLeaseExpiry(t *testing.T) {
	if unix.Getuid() != 0 {
		t.Skip("needs root")
	}
	until := clock.Now().Add(300 * time.Millisecond)
	text, err := json.Marshal(executorInput{ExecutorJob: deadline.ExecutorJob{Until: until.UnixNano()}})
	if err != nil {
		t.Fatal(err)
	}
	done := make(chan error, 1)
	go func() { // The executor removes VIPs, so it runs on a thread with its own network namespace.
		runtime.LockOSThread()
		err := unix.Unshare(unix.CLONE_NEWNET)
		if err == nil {
			err = RunExecutor(strings.NewReader(string(text)), slog.New(slog.DiscardHandler))
		}
		done <- err
	}()
	if err := <-done; err != nil {
		t.Fatal(err)
	}
	if early := until.Sub(clock.Now()); early > 0 {
		t.Errorf("it was done %v before the end of the lease", early)
	}
}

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
