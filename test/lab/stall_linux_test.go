//go:build release

package lab

import (
	"errors"
	"os/exec"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

func newMeter(t *testing.T) *StallMeter {
	t.Helper()
	m, err := StartStallMeter()
	if errors.Is(err, ErrNoRealTime) {
		t.Skip("needs real root: ", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := m.Close(); err != nil {
			t.Error(err)
		}
	})
	return m
}

// spin runs a busy loop with real-time priority on the first CPU, until RLIMIT_RTTIME kills it after span.
func spin(t *testing.T, priority uint32, span time.Duration) {
	t.Helper()
	cmd := exec.Command("sh", "-c", "while :; do :; done")
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	pid := cmd.Process.Pid
	var all, one unix.CPUSet
	err := unix.SchedGetaffinity(0, &all)
	for cpu := range len(all) * 64 {
		if one.Count() == 0 && all.IsSet(cpu) {
			one.Set(cpu)
		}
	}
	limit := unix.Rlimit{Cur: uint64(span.Microseconds()), Max: uint64(span.Microseconds())}
	attr := unix.SchedAttr{Size: uint32(unsafe.Sizeof(unix.SchedAttr{})), Policy: unix.SCHED_FIFO, Priority: priority}
	err = errors.Join(err, unix.Prlimit(pid, unix.RLIMIT_RTTIME, &limit, nil), unix.SchedSetaffinity(pid, &one),
		unix.SchedSetAttr(pid, &attr, 0))
	if err != nil {
		cmd.Process.Kill()
	}
	_ = cmd.Wait() // The process is always killed.
	if err != nil {
		t.Fatal(err)
	}
}

// To the meter, a busy thread with higher priority is indistinguishable from a paused CPU.
func TestStallMeterDetectsStall(t *testing.T) {
	m := newMeter(t)
	const want = 120 * time.Millisecond
	from := time.Now()
	spin(t, stallPriority+10, want)
	to := time.Now()
	s := m.Longest(from, to)
	t.Logf("a thread that spun for %s on one processor is seen as %s", want, s.Length())
	const tolerance = 2 * stallCheckInterval
	outsideSpin := s.Start.Before(from.Add(-tolerance)) || s.End.After(to.Add(tolerance))
	if s.Length() < want-20*time.Millisecond || outsideSpin {
		t.Errorf("seen between %s and %s: %v", from, to, m.Between(from, to))
	}
}

// had and the tests run at a lower priority than the meter, so their load must not look like a stall. One
// clean attempt out of three is enough: a real pause of the host can spoil an attempt, but the load would
// spoil all of them.
func TestStallMeterIgnoresLoad(t *testing.T) {
	m := newMeter(t)
	var seen []Stall
	for range 3 {
		from := time.Now()
		spin(t, stallPriority-10, 200*time.Millisecond)
		if seen = m.Between(from, time.Now()); len(seen) == 0 {
			return
		}
	}
	t.Errorf("load looks like a stall: %v", seen)
}
