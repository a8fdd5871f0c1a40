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

// The main thread never ends, and its network is that of /proc/self. So no test may get it, and give it another one.
func init() { runtime.LockOSThread() }

// The executor takes nothing away before the end of the lease: the next agent may be on its way (L3).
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
	go func() { // on a thread of its own, which ends with its network: it drops addresses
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

// S2: a successor has had a lease and the watchdog, and was killed. Only the reset ends its exclusive services.
func TestExecutorKeepsWatchdogOfKilledSuccessorArmed(t *testing.T) {
	until, dir := clock.Now(), t.TempDir()
	o := executorInput{LeaseFile: filepath.Join(dir, "lease"), Watchdog: sharedWatchdog{Device: filepath.Join(dir, "missing")}}
	successor, _ := OpenLeaseFile(o.LeaseFile, until, time.Minute)
	defer successor.Close()
	successor.Write(until.Add(time.Second))
	touches := func() bool { return o.releaseUnlessSucceeded(until, slog.New(slog.DiscardHandler)) != nil } // it cannot be opened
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
