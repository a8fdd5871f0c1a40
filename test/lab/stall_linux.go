package lab

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"runtime/debug"
	"strconv"
	"strings"
	"sync"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	stallCheckInterval = 5 * time.Millisecond
	minStall           = 50 * time.Millisecond // shorter stalls are not reported
	stallPriority      = 50                    // SCHED_FIFO priority, above that of all programs under test
	stallsEnv          = "HAD_LAB_STALLS"      // makes Reexec run stallMeterMain
)

// A Stall is an interval in which a CPU did not even run a high-priority real-time thread, typically because
// the hypervisor paused it. The programs under test have lower priority and cannot cause a stall. The
// interval may be overstated by up to 5 ms.
type Stall struct {
	Start, End time.Time
	CPU        int
}

// LongStall is the length from which a stall can explain a failed request. test/cmd/testrun applies the same
// rule to whole tests.
const LongStall = 100 * time.Millisecond

// ErrNoRealTime means that this process may not use real-time priority, which requires CAP_SYS_NICE.
var ErrNoRealTime = errors.New("real-time priority is not permitted")

// Length returns the duration of the stall.
func (s Stall) Length() time.Duration { return s.End.Sub(s.Start) }

// ReportStalls writes an empty line when it is ready, and then one line of JSON for each stall of at least 50
// ms, until ctx is done. It changes the scheduling of all threads, so it needs a dedicated process.
//
// It returns ErrNoRealTime if real-time priority is denied, because a normal thread would mistake load for a
// stall.
func ReportStalls(ctx context.Context, w io.Writer) error {
	var cpus unix.CPUSet
	if err := unix.SchedGetaffinity(0, &cpus); err != nil {
		return fmt.Errorf("reading the CPU affinity: %w", err)
	}
	debug.SetGCPercent(-1) // This process allocates almost nothing.
	runtime.GOMAXPROCS(cpus.Count() + 2)
	if err := setRealTimePriority(); err != nil {
		return err
	}
	_ = unix.Mlockall(unix.MCL_CURRENT) // Best effort: a page fault could look like a stall.
	found := make(chan Stall, 64)
	failed := make(chan error, 1)
	for cpu := range len(cpus) * 64 {
		if cpus.IsSet(cpu) {
			go func() { failed <- watchCPU(ctx, cpu, found) }()
		}
	}
	line := []byte("\n")
	for {
		if _, err := w.Write(line); err != nil {
			return fmt.Errorf("reporting stalls: %w", err)
		}
		select {
		case <-ctx.Done():
			return nil
		case err := <-failed:
			return err
		case s := <-found:
			b, err := json.Marshal(s)
			if err != nil {
				return err
			}
			line = append(b, '\n')
		}
	}
}

// setRealTimePriority switches all threads of this process to SCHED_FIFO, which new threads inherit. This
// includes the threads of the Go runtime, because they hold locks that the measuring threads may need.
func setRealTimePriority() error {
	threads, err := os.ReadDir("/proc/self/task")
	if err != nil {
		return fmt.Errorf("listing the threads of this process: %w", err)
	}
	for _, t := range threads {
		id, err := strconv.Atoi(t.Name())
		if err != nil {
			continue
		}
		attr := unix.SchedAttr{Size: uint32(unsafe.Sizeof(unix.SchedAttr{})), Policy: unix.SCHED_FIFO,
			Priority: stallPriority}
		if err := unix.SchedSetAttr(id, &attr, 0); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("watching for stalls: %w: %w", ErrNoRealTime, err)
		}
	}
	return nil
}

// watchCPU repeatedly sleeps on one CPU and reports each sleep that took too long. It needs its own
// goroutine.
func watchCPU(ctx context.Context, cpu int, found chan<- Stall) error {
	runtime.LockOSThread() // The pinned thread is never unlocked, so it exits with the goroutine.
	var one unix.CPUSet
	one.Set(cpu)
	if err := unix.SchedSetaffinity(0, &one); err != nil {
		return fmt.Errorf("watching processor %d: %w", cpu, err)
	}
	interval := unix.NsecToTimespec(int64(stallCheckInterval))
	for before := time.Now(); ctx.Err() == nil; {
		// A raw system call bypasses the Go scheduler, which would cost ten times as much CPU time. An early
		// wakeup by a signal is harmless.
		_, _, _ = unix.RawSyscall6(unix.SYS_CLOCK_NANOSLEEP, unix.CLOCK_MONOTONIC, 0, uintptr(unsafe.Pointer(&interval)), 0, 0, 0)
		now := time.Now()
		if now.Sub(before) >= minStall {
			select {
			case found <- Stall{Start: before, End: now, CPU: cpu}:
			case <-ctx.Done():
			}
		}
		before = now
	}
	return nil
}

// A StallMeter records the stalls of the host.
type StallMeter struct {
	cmd    *exec.Cmd
	stdin  io.Closer // the helper process exits when this pipe closes, even after a crash
	reader sync.WaitGroup

	mu   sync.Mutex
	seen []Stall
}

// StartStallMeter runs the current program again as a helper process that measures stalls. The program's main
// function must call Reexec. The error wraps ErrNoRealTime if real-time priority is denied.
func StartStallMeter() (*StallMeter, error) {
	exe, err := os.Executable()
	if err != nil {
		return nil, fmt.Errorf("finding the current executable: %w", err)
	}
	m := &StallMeter{cmd: exec.Command(exe)}
	m.cmd.Env = append(os.Environ(), stallsEnv+"=1")
	var stderr strings.Builder
	m.cmd.Stderr = &stderr
	stdin, err := m.cmd.StdinPipe()
	if err != nil {
		return nil, err
	}
	m.stdin = stdin
	out, err := m.cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if err := m.cmd.Start(); err != nil {
		return nil, fmt.Errorf("starting the stall meter: %w", err)
	}
	lines := bufio.NewScanner(out)
	if !lines.Scan() {
		stdin.Close()
		err := m.cmd.Wait()
		if m.cmd.ProcessState.ExitCode() == exitNoRealTime {
			err = ErrNoRealTime
		}
		return nil, fmt.Errorf("starting the stall meter: %w: %s", err, strings.TrimSpace(stderr.String()))
	}
	m.reader.Go(func() {
		for lines.Scan() {
			var s Stall
			if json.Unmarshal(lines.Bytes(), &s) == nil {
				m.mu.Lock()
				m.seen = append(m.seen, s)
				m.mu.Unlock()
			}
		}
	})
	return m, nil
}

// Between returns the stalls that overlap an interval, in the order in which they ended. It first waits until
// a stall that ended with the interval has had time to be reported.
func (m *StallMeter) Between(from, to time.Time) (out []Stall) {
	time.Sleep(time.Until(to.Add(4 * stallCheckInterval)))
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, s := range m.seen {
		if s.Start.Before(to) && s.End.After(from) {
			out = append(out, s)
		}
	}
	return out
}

// Longest returns the longest stall that overlaps an interval, or the zero Stall if there is none.
func (m *StallMeter) Longest(from, to time.Time) (out Stall) {
	for _, s := range m.Between(from, to) {
		if s.Length() > out.Length() {
			out = s
		}
	}
	return out
}

// Close stops the helper process.
func (m *StallMeter) Close() error {
	m.stdin.Close()
	m.reader.Wait()
	return m.cmd.Wait()
}

const exitNoRealTime = 77 // the helper's exit code for ErrNoRealTime

// stallMeterMain is the main function of the helper process. It runs until standard input is closed.
func stallMeterMain() int {
	ctx, cancel := context.WithCancel(context.Background())
	go func() {
		_, _ = io.Copy(io.Discard, os.Stdin)
		cancel()
	}()
	err := ReportStalls(ctx, os.Stdout)
	switch {
	case err == nil:
		return 0
	case errors.Is(err, ErrNoRealTime):
		fmt.Fprintln(os.Stderr, err)
		return exitNoRealTime
	}
	fmt.Fprintln(os.Stderr, err)
	return 1
}
