//go:build integration

package driver

import (
	"os"
	"os/exec"
	"sync"
	"sync/atomic"
	"testing"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/testutil"
	"hacluster/resources/drivertest"
)

// withFailingSyscall runs test while the kernel answers a system call with errno. A seccomp filter cannot be removed, so
// the calling test is repeated in a child process.
func withFailingSyscall(t *testing.T, number uint32, errno unix.Errno, test func()) {
	const childVar = "HAD_TEST_SECCOMP"
	if os.Getenv(childVar) == "" {
		child := exec.Command(testBinary(t), "-test.run=^"+t.Name()+"$")
		child.Env = append(os.Environ(), childVar+"=1")
		if out, err := child.CombinedOutput(); err != nil {
			t.Fatalf("%v\n%s", err, out)
		}
		return
	}

	// The C library creates threads with clone3 too, but it never passes CLONE_INTO_CGROUP. Seccomp cannot see that flag,
	// so the filter applies only to the calls that come from Go code, whose addresses have 32 bits.
	const numberOffset, callerHighOffset = 0, 12 // in struct seccomp_data
	filter := []unix.SockFilter{
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: numberOffset},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: number, Jf: 3},
		{Code: unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, K: callerHighOffset},
		{Code: unix.BPF_JMP | unix.BPF_JEQ | unix.BPF_K, K: 0, Jf: 1},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ERRNO | uint32(errno)},
		{Code: unix.BPF_RET | unix.BPF_K, K: unix.SECCOMP_RET_ALLOW},
	}
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	_, _, failure := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC,
		uintptr(unsafe.Pointer(&program)))
	if _, _, got := unix.Syscall(uintptr(number), 0, 0, 0); got != errno {
		t.Fatalf("the filter has no effect: the call returns %v, and seccomp returned %v", got, failure)
	}
	test()
}

// Linux 5.3 to 5.6 has clone3, but rejects the larger argument that names a cgroup.
func TestProcessStartsWithoutCloneIntoCgroup(t *testing.T) {
	withFailingSyscall(t, unix.SYS_CLONE3, unix.E2BIG, func() {
		d := newTestProcess(t, "wait", nil)
		drivertest.MustStart(t, d)
		drivertest.WantStatus(t, d, true, false)
	})
}

func TestProcessIsWatchedWithoutPIDFDs(t *testing.T) {
	withFailingSyscall(t, unix.SYS_PIDFD_OPEN, unix.ENOSYS, func() {
		d := newTestProcess(t, "wait", nil)
		drivertest.MustStart(t, d)
		var wakes atomic.Int32
		var watcher sync.WaitGroup
		t.Cleanup(watcher.Wait)
		watcher.Go(func() {
			if err := d.Watch(t.Context(), func() { wakes.Add(1) }); err != nil {
				t.Error(err)
			}
		})

		if err := os.Truncate(d.stateFile(".log"), proc.MaxLogSize+1); err != nil {
			t.Fatal(err)
		}
		testutil.EventuallyWithin(t, 30*time.Second, "the log is rotated", func() bool {
			st, err := os.Stat(d.stateFile(".log"))
			return err == nil && st.Size() == 0
		})

		before := wakes.Load()
		if err := unix.Kill(drivertest.WantStatus(t, d, true, false).PID, unix.SIGKILL); err != nil {
			t.Fatal(err)
		}
		testutil.Eventually(t, "the exit is noticed", func() bool { return wakes.Load() > before })
	})
}
