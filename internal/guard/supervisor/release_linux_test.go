//go:build integration

package supervisor

import (
	"encoding/json"
	"log/slog"
	"net/netip"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/vip"
)

// S1: the supervisor removes every VIP of the node without any information from the agent.
func TestReleaseRemovesAllVIPs(t *testing.T) {
	if unix.Getuid() != 0 {
		t.Skip("needs root")
	}
	done := make(chan struct{})
	go func() { // The thread stays locked, so it exits together with its network namespace.
		defer close(done)
		runtime.LockOSThread()
		if err := unix.Unshare(unix.CLONE_NEWNET); err != nil {
			t.Error(err)
			return
		}
		for _, args := range [][]string{{"link", "add", "eth0", "type", "veth", "peer", "name", "eth1"},
			{"link", "set", "eth0", "up"}, {"addr", "add", "198.18.0.1/24", "dev", "eth0"}} {
			if out, err := exec.Command("ip", args...).CombinedOutput(); err != nil {
				t.Errorf("ip %v: %v\n%s", args, err, out)
				return
			}
		}
		m, err := vip.Open(slog.New(slog.DiscardHandler))
		if err != nil {
			t.Error(err)
			return
		}
		defer m.Close()
		for _, a := range []string{"198.18.0.100/24", "198.18.0.101/24"} {
			if err := m.Add(vip.Spec{Address: netip.MustParsePrefix(a)}, time.Hour); err != nil {
				t.Error(err)
			}
		}
		s := &Supervisor{Log: slog.New(slog.DiscardHandler)}
		if gone, _ := s.release(deadline.Task{Until: clock.Now()}); !gone {
			t.Error("the release is not proven")
		}
		if held, err := m.Held(); err != nil || len(held) > 0 {
			t.Errorf("still here: %v, %v", held, err)
		}
		if out, err := exec.Command("ip", "-brief", "addr", "show", "to", "198.18.0.1").CombinedOutput(); err != nil ||
			len(out) == 0 {
			t.Errorf("an address that is not had's went too: %v", err)
		}
	}()
	<-done
}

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
