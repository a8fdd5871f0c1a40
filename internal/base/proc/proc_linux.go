package proc

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
)

// Stat holds the fields of /proc/PID/stat that had uses (proc_pid_stat(5)).
type Stat struct {
	PID     int
	Name    string // chosen by the process; at most MaxNameLength bytes
	State   byte
	Parent  int
	Session int
	Threads int
	Start   uint64 // in clock ticks since boot
}

// Dead reports whether the process has exited, even if it has not been reaped. The state is also Z when only
// the main thread has exited, so the number of threads must be checked as well.
func (s Stat) Dead() bool {
	return (s.State == 'Z' || s.State == 'X' || s.State == 'x') && s.Threads <= 1
}

// ReadStat reads /proc/PID/stat. The error matches fs.ErrNotExist if the process does not exist or disappears during
// the call.
func ReadStat(pid int) (Stat, error) {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return Stat{}, normalizeGone(err)
	}
	return statOf(p)
}

func statOf(p procfs.Proc) (Stat, error) {
	st, err := p.Stat()
	if err != nil {
		return Stat{}, normalizeGone(err)
	}
	return Stat{
		PID:     st.PID,
		Name:    st.Comm,
		State:   st.State[0],
		Parent:  st.PPID,
		Session: st.Session,
		Threads: st.NumThreads,
		Start:   st.Starttime,
	}, nil
}

// normalizeGone maps ESRCH to fs.ErrNotExist. Package procfs passes the kernel's errors through: ENOENT if a process is
// reaped before its file is opened, and ESRCH if it is reaped between the open and the read.
func normalizeGone(err error) error {
	if errors.Is(err, unix.ESRCH) {
		return fs.ErrNotExist
	}
	return err
}

// UserIDs returns the real, effective, saved and file system user IDs of a process, or nil if they cannot be read.
func UserIDs(pid int) []uint64 {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return nil
	}
	status, err := p.NewStatus()
	if err != nil {
		return nil
	}
	return status.UIDs[:]
}

// CommandLine returns the program and arguments of a process. The result is empty for kernel threads and for
// processes that have exited or cannot be read.
func CommandLine(pid int) []string {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return nil
	}
	args, _ := p.CmdLine()
	return args
}

// OpenFiles returns the targets of the file descriptors of a process, such as "/dev/null" or "socket:[4711]". The
// result is empty if the process has exited or may not be inspected.
func OpenFiles(pid int) []string {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return nil
	}
	targets, _ := p.FileDescriptorTargets()
	return targets
}

// SharesNetwork reports whether a process is in the network namespace of this process.
func SharesNetwork(pid int) bool {
	own, _ := os.Readlink("/proc/self/ns/net")
	other, _ := os.Readlink(fmt.Sprintf("/proc/%d/ns/net", pid))
	return own == other
}

// StatusField returns one value from the contents of /proc/PID/status (proc_pid_status(5)), or "" if it is
// missing. It is meant for fields that procfs.ProcStatus lacks, such as SigCgt and State.
func StatusField(status, name string) string {
	for line := range strings.Lines(status) {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// Identify returns the ID of the process that currently has the PID.
func Identify(pid int) (ID, error) {
	st, err := ReadStat(pid)
	return ID{pid, st.Start}, err
}

// Reap reaps the process if it is a zombie child of this process. Nothing else may be waiting for it.
func (p ID) Reap() {
	st, err := ReadStat(p.PID)
	if err != nil || st.Start != p.Start {
		return
	}
	if st.Dead() && st.Parent == os.Getpid() {
		_, _ = unix.Wait4(p.PID, nil, unix.WNOHANG, nil)
	}
}

// ID identifies one process, even after the kernel has reused its PID.
type ID struct {
	PID   int
	Start uint64 // in clock ticks since boot
}

// UserHZ is the number of clock ticks per second in /proc (USER_HZ). It is 100 on all platforms that Go
// supports.
const UserHZ = 100

// StartTime returns when the process was started, by the boot-time clock.
func (p ID) StartTime() time.Time {
	return clock.FromBoot(time.Duration(p.Start) * (time.Second / UserHZ))
}

// Alive reports whether the process is still running.
func (p ID) Alive() (bool, error) {
	st, err := ReadStat(p.PID)
	if errors.Is(err, fs.ErrNotExist) {
		return false, nil
	}
	if err != nil {
		return false, err
	}
	return st.Start == p.Start && !st.Dead(), nil
}

// openPIDFD returns a pidfd for the process, or unix.ESRCH if it is gone. The start time is checked after
// opening, because the PID could be reused between an earlier check and the open.
func (p ID) openPIDFD() (int, error) {
	fd, err := unix.PidfdOpen(p.PID, 0)
	if errors.Is(err, unix.EINVAL) { // The PID no longer belongs to a thread group leader.
		return -1, unix.ESRCH
	}
	if errors.Is(err, unix.ENOSYS) {
		return -1, fmt.Errorf("opening a pidfd needs Linux 5.3: %w", errors.ErrUnsupported)
	}
	if err != nil {
		return -1, err
	}
	if st, err := ReadStat(p.PID); err != nil || st.Start != p.Start {
		unix.Close(fd)
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return -1, err
		}
		return -1, unix.ESRCH
	}
	return fd, nil
}

// Signal sends sig to the process. It returns nil if the process is gone.
func (p ID) Signal(sig unix.Signal) error {
	fd, err := p.openPIDFD()
	switch {
	case errors.Is(err, errors.ErrUnsupported):
		// Without pidfds, a small window remains in which the PID could be reused.
		if alive, err := p.Alive(); err != nil || !alive {
			return err
		}
		err = unix.Kill(p.PID, sig)
	case errors.Is(err, unix.ESRCH):
		return nil
	case err != nil:
		return err
	default:
		defer unix.Close(fd)
		err = unix.PidfdSendSignal(fd, sig, nil, 0)
	}
	if err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("sending %s to process %d: %w", unix.SignalName(sig), p.PID, err)
	}
	return nil
}

// List returns all live processes. It omits those that it cannot read or that exit during the call.
func List() ([]Stat, error) { return listMatching(func(int) bool { return true }) }

// listNewer returns the process with the PID and those whose PIDs were assigned later. Unlike List, it stays
// fast when thousands of older processes exist.
func listNewer(pid int) ([]Stat, error) {
	// The last field is the most recently assigned PID, which procfs.LoadAvg lacks. After an error it counts as 0.
	text, _ := os.ReadFile("/proc/loadavg")
	newest, _ := strconv.Atoi(string(bytes.TrimSpace(text[bytes.LastIndexByte(text, ' ')+1:])))
	return listMatching(func(id int) bool { return inPIDRange(pid, id, newest) })
}

// inPIDRange reports whether pid is in the inclusive range from first to last, which may wrap around.
func inPIDRange(first, pid, last int) bool {
	if first <= last {
		return first <= pid && pid <= last
	}
	return first <= pid || pid <= last
}

func listMatching(wanted func(pid int) bool) ([]Stat, error) {
	procs, err := procfs.AllProcs()
	if err != nil {
		return nil, err
	}
	var all []Stat
	for _, p := range procs {
		if !wanted(p.PID) {
			continue
		}
		if st, err := statOf(p); err == nil && !st.Dead() {
			all = append(all, st)
		}
	}
	return all, nil
}
