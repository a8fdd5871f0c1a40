package proc

import (
	"errors"
	"os"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"
)

// DropPrivileges permanently gives this process the IDs of an account. If the parent changed the IDs before it executed
// the program, the user could attach a debugger to the process, and so escape from the sandbox of the service.
// DropPrivileges also closes the inherited descriptors that lack FD_CLOEXEC, apart from the standard streams.
func DropPrivileges(uid, gid int, groups []int) error {
	// The parent may itself have inherited descriptors that stay open across execve(2).
	open, err := os.ReadDir("/proc/self/fd")
	if err != nil {
		return err
	}
	for _, e := range open {
		fd, _ := strconv.Atoi(e.Name())
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFD, 0)
		if err == nil && fd > unix.Stderr && flags&unix.FD_CLOEXEC == 0 {
			unix.Close(fd)
		}
	}

	// The functions of package syscall change all threads.
	err = errors.Join(syscall.Setgroups(groups), syscall.Setresgid(gid, gid, gid),
		syscall.Setresuid(uid, uid, uid), unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0))
	if err != nil {
		return err
	}

	// The kernel has now removed all capabilities, unless the unit sets SecureBits=.
	var sets [2]unix.CapUserData
	if err := unix.Capget(&unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, &sets[0]); err != nil {
		return err
	}
	if sets[0].Permitted|sets[1].Permitted != 0 {
		return errors.New("the process still has capabilities")
	}
	return nil
}
