package proc

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"sync"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"
)

// realtimePriority is the lowest priority of SCHED_RR (sched(7)), so had precedes all normal processes but no
// other real-time process. The agent uses little CPU time but needs it within milliseconds. A nice value is
// not enough: it applies only within one session under CONFIG_SCHED_AUTOGROUP, which most distributions
// enable, and only within one cgroup if cgroups have CPU weights.
const realtimePriority = 1

// highNice is used if the real-time policy is not wanted, or if the kernel refuses it. That happens without
// CAP_SYS_NICE or RLIMIT_RTPRIO, and under CONFIG_RT_GROUP_SCHED.
const highNice = -15

// normalThreads holds the IDs of the threads of WithNormalPriority, which RaisePriority must not change.
var normalThreads = struct {
	sync.Mutex
	ids map[int]bool
}{ids: map[int]bool{}}

// RaisePriority gives all threads of this process real-time priority or else a negative nice value, so that an
// overloaded but healthy node still renews its leases in time. A later call replaces the priority. New threads and child
// processes inherit it; see WithNormalPriority. After an error the process has at best a negative nice value.
func RaisePriority(realTime bool) error {
	var realTimeErr error
	if realTime {
		err := setScheduling(unix.SchedAttr{Policy: unix.SCHED_RR, Priority: realtimePriority})
		if err == nil {
			return nil
		}
		realTimeErr = fmt.Errorf("real-time priority (SCHED_RR): %w", err)
	}

	if err := setScheduling(unix.SchedAttr{Policy: unix.SCHED_NORMAL, Nice: highNice}); err != nil {
		// Leaving the real-time policy needs no privilege, unlike the nice value.
		_ = setScheduling(unix.SchedAttr{Policy: unix.SCHED_NORMAL})
		return errors.Join(realTimeErr, fmt.Errorf("nice value %d: %w", highNice, err))
	}
	if !realTime {
		return nil // The nice value of the session would also favor the scripts and probes that run in it.
	}
	return errors.Join(realTimeErr, setAutogroupNice(highNice))
}

// setScheduling applies attr to all threads except those that are starting a process.
func setScheduling(attr unix.SchedAttr) error {
	attr.Size = unix.SizeofSchedAttr
	normalThreads.Lock()
	defer normalThreads.Unlock()
	return forEachThread(func(id int) error {
		if normalThreads.ids[id] {
			return nil
		}
		return unix.SchedSetAttr(id, &attr, 0)
	})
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
		id := unix.Gettid()
		normalThreads.Lock()
		normalThreads.ids[id] = true
		normalThreads.Unlock()
		defer func() {
			normalThreads.Lock()
			defer normalThreads.Unlock()
			delete(normalThreads.ids, id)
		}()

		// Lowering the priority needs no privilege.
		normal := &unix.SchedAttr{Size: unix.SizeofSchedAttr, Policy: unix.SCHED_NORMAL}
		if err := unix.SchedSetAttr(0, normal, 0); err != nil {
			_ = unix.Setpriority(unix.PRIO_PROCESS, 0, 0)
		}
		done <- start()
	}()
	return <-done
}
