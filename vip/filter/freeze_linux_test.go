//go:build integration

package filter

import (
	"bufio"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/testutil"
	"hacluster/vip/internal/nl"
	"hacluster/vip/viptest"
)

const (
	holderVariable = "HAD_TEST_FILTER_HOLDER"
	holderLease    = 1500 * time.Millisecond
)

// TestHolderProcess is the helper process of TestFilterClosesWhileHolderIsFrozen. It renews until its filter
// has closed.
func TestHolderProcess(t *testing.T) {
	ns := os.Getenv(holderVariable)
	if ns == "" {
		return
	}
	runtime.LockOSThread()
	fd, err := unix.Open("/run/netns/"+ns, unix.O_RDONLY|unix.O_CLOEXEC, 0)
	viptest.Must(t, err)
	viptest.Must(t, unix.Setns(fd, unix.CLONE_NEWNET))
	here, err := nl.CurrentNamespace()
	viptest.Must(t, err)
	m := New(here)
	addrs := []netip.Addr{netip.MustParseAddr("198.18.0.100"), netip.MustParseAddr("fd00:18::100")}
	until := clock.Now().Add(holderLease)
	viptest.Must(t, m.OpenUntil(addrs, until))
	fmt.Println("open")
	// Each renewal uses the deadline from the previous iteration. Wherever the process is frozen, it therefore
	// resumes with a stale deadline, which is the worst case.
	for next := until; ; until = next {
		next = clock.Now().Add(holderLease)
		time.Sleep(20 * time.Millisecond)
		if err := m.RenewUntil(addrs, until); err != nil {
			fmt.Println("refused", err)
			if errors.Is(err, ErrClosed) {
				return
			}
		}
	}
}

func TestFilterClosesWhileHolderIsFrozen(t *testing.T) {
	t.Parallel()
	w := newGuardedFixture(t)
	self, err := os.Executable()
	viptest.Must(t, err)
	for _, freeze := range []time.Duration{200 * time.Millisecond, holderLease + 400*time.Millisecond} {
		holder := exec.Command(self, "-test.run=^TestHolderProcess$", "-test.v")
		holder.Env = append(os.Environ(), holderVariable+"="+w.N1)
		pipe, err := holder.StdoutPipe()
		viptest.Must(t, err)
		viptest.Must(t, holder.Start())
		ended := make(chan struct{})
		output := make(chan string, 16)
		go func() {
			defer close(output)
			for lines := bufio.NewScanner(pipe); lines.Scan(); {
				output <- lines.Text()
			}
		}()
		t.Cleanup(func() {
			select {
			case <-ended:
			default:
				_ = holder.Process.Kill()
				_ = holder.Wait()
			}
		})
		expectLine(t, output, "open")
		for _, a := range w.Addrs() {
			if !w.CanConnect(w.Client, a, viptest.ReplyTimeout) {
				t.Fatalf("%s is not reachable while its holder runs", a)
			}
		}
		s := w.Stream(w.Addrs()[0], time.Millisecond)
		testutil.Eventually(t, "echoes", func() bool { return s.Got.Load() > 20 })
		viptest.Must(t, holder.Process.Signal(unix.SIGSTOP))
		stopped := clock.Now()
		time.Sleep(freeze)
		if freeze > holderLease {
			for _, a := range w.Addrs() {
				if w.isOpen(w.m1, a) || w.CanConnect(w.Client, a, viptest.NoReplyTimeout) {
					t.Errorf("%s is open %v after its holder was frozen", a, freeze)
				}
			}
			last := time.Duration(s.Last.Load() - stopped.UnixNano())
			t.Logf("the last echo came %v after the stop; the lease was %v", last, holderLease)
			if last > holderLease+5*time.Millisecond {
				t.Errorf("an echo came %v after the stop", last)
			}
			viptest.Must(t, holder.Process.Signal(unix.SIGCONT))
			// Neither the stale deadline nor a new one reopens the filter. Whether the holder gets ErrLate first
			// depends on where it was frozen.
			expectLine(t, output, ErrClosed.Error())
			if w.isOpen(w.m1, w.Addrs()[0]) || w.CanConnect(w.Client, w.Addrs()[0], viptest.NoReplyTimeout) {
				t.Error("the thawed holder opened the filter again")
			}
		} else {
			viptest.Must(t, holder.Process.Signal(unix.SIGCONT))
			time.Sleep(holderLease + 200*time.Millisecond) // only a renewal after the freeze keeps the filter open
			if !w.isOpen(w.m1, w.Addrs()[0]) {
				t.Error("a short stop cost the holder its filter")
			}
			viptest.Must(t, holder.Process.Kill())
		}
		s.Stop()
		_ = holder.Wait()
		close(ended)
		viptest.Must(t, w.m1.Shut(w.Addrs()...))
	}
}

// expectLine waits for a line that contains what.
func expectLine(t *testing.T, output <-chan string, what string) {
	t.Helper()
	late := time.After(viptest.ReplyTimeout)
	for {
		select {
		case line, ok := <-output:
			if strings.Contains(line, what) {
				t.Logf("the holder says: %s", line)
				return
			}
			if !ok {
				t.Fatalf("the holder ended before it said %q", what)
			}
		case <-late:
			t.Fatalf("the holder did not say %q", what)
		}
	}
}
