package proc

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// realtimePriority is the lowest priority of SCHED_RR (sched(7)), so had precedes all normal processes but no
// other real-time process. The agent uses little CPU time but needs it within milliseconds. A nice value is
// not enough: it applies only within one session under CONFIG_SCHED_AUTOGROUP, which most distributions
// enable, and only within one cgroup if cgroups have CPU weights.
const realtimePriority = 1

// fallbackNice is used if the kernel refuses the real-time policy. That happens without CAP_SYS_NICE or
// RLIMIT_RTPRIO, and under CONFIG_RT_GROUP_SCHED.
const fallbackNice = -15

// RaisePriority gives all threads of this process real-time priority, so that an overloaded but healthy node
// still renews its leases in time. New threads and child processes inherit the priority; see
// WithNormalPriority. After an error the process has at best a negative nice value.
func RaisePriority() error {
	err := forEachThread(func(id int) error {
		return unix.SchedSetAttr(id, &unix.SchedAttr{Size: unix.SizeofSchedAttr,
			Policy: unix.SCHED_RR, Priority: realtimePriority}, 0)
	})
	if err == nil {
		return nil
	}
	err = fmt.Errorf("real-time priority (SCHED_RR): %w", err)
	if e := forEachThread(func(id int) error { return unix.Setpriority(unix.PRIO_PROCESS, id, fallbackNice) }); e != nil {
		return errors.Join(err, fmt.Errorf("nice value %d: %w", fallbackNice, e))
	}
	return errors.Join(err, setAutogroupNice(fallbackNice))
}

// setAutogroupNice sets the nice value of this session relative to other sessions (sched(7), "The autogroup
// feature").
func setAutogroupNice(nice int) error {
	const file = "/proc/self/autogroup"
	if _, err := os.Stat(file); err != nil { // The kernel has no autogroups.
		return nil
	}
	// EINVAL means that the process is in no autogroup, like the first processes of a machine or container.
	// The nice value of the process itself applies then.
	if err := os.WriteFile(file, []byte(strconv.Itoa(nice)), 0o644); err != nil && !errors.Is(err, unix.EINVAL) {
		return fmt.Errorf("nice value %d of the session: %w", nice, err)
	}
	return nil
}

// forEachThread calls do for every thread of this process, including threads that are created meanwhile. It
// stops at the first error, but ignores threads that have exited.
func forEachThread(do func(id int) error) error {
	done := map[int]bool{}
	for foundNew := true; foundNew; {
		foundNew = false
		all, err := procfs.AllThreads(os.Getpid())
		if err != nil {
			return fmt.Errorf("listing the threads of this process: %w", err)
		}
		for _, thread := range all {
			if done[thread.PID] {
				continue
			}
			done[thread.PID] = true
			foundNew = true
			if err := do(thread.PID); err != nil && !errors.Is(err, unix.ESRCH) {
				return err
			}
		}
	}
	return nil
}

// WithNormalPriority calls start on a thread with normal priority. A process that start creates therefore
// does not inherit real-time priority, with which a runaway service could starve the agent and the whole
// machine.
func WithNormalPriority(start func() error) error {
	done := make(chan error, 1)
	go func() {
		// The thread is never unlocked, so the runtime discards it when the goroutine returns.
		runtime.LockOSThread()
		// Lowering the priority needs no privilege.
		normal := &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}
		if err := unix.SchedSetAttr(0, normal, 0); err != nil {
			_ = unix.Setpriority(unix.PRIO_PROCESS, 0, 0)
		}
		done <- start()
	}()
	return <-done
}
