package proc

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/clock"
)

// Stat is the part of /proc/PID/stat (proc_pid_stat(5)) that tells one process from another.
type Stat struct {
	PID     int
	Name    string // the process's own choice, cut to MaxNameLength bytes
	State   byte
	Parent  int
	Session int
	Threads int
	Start   uint64 // field 22: clock ticks after boot
}

// Dead says that the process has ended, even if nobody has reaped it yet. A first thread that has ended before the
// others shows as Z too, with the number of threads that go on.
func (p Stat) Dead() bool {
	return (p.State == 'Z' || p.State == 'X' || p.State == 'x') && p.Threads <= 1
}

// parseStat reads one line of /proc/PID/stat. The name in parentheses is chosen by the program and may hold spaces and
// parentheses itself, so the fields are counted from the last closing one.
func parseStat(b []byte) (Stat, error) {
	open, end := bytes.IndexByte(b, '('), bytes.LastIndexByte(b, ')')
	if open < 0 || end < open {
		return Stat{}, errors.New("no process name in parentheses")
	}
	f := strings.Fields(string(b[end+1:]))
	if len(f) < 20 {
		return Stat{}, fmt.Errorf("%d fields after the name, want 20 or more", len(f))
	}
	if len(f[0]) != 1 {
		return Stat{}, fmt.Errorf("state %q is not one letter", f[0])
	}
	pid, err1 := strconv.Atoi(strings.TrimSpace(string(b[:open])))
	parent, err2 := strconv.Atoi(f[1])
	session, err3 := strconv.Atoi(f[3])
	threads, err4 := strconv.Atoi(f[17])
	start, err5 := strconv.ParseUint(f[19], 10, 64)
	if err := errors.Join(err1, err2, err3, err4, err5); err != nil {
		return Stat{}, err
	}
	if pid < 1 {
		return Stat{}, fmt.Errorf("process id %d", pid)
	}
	return Stat{PID: pid, Name: string(b[open+1 : end]), State: f[0][0], Parent: parent, Session: session,
		Threads: threads, Start: start}, nil
}

// ReadStat asks for one process. The error is fs.ErrNotExist when there is none with this id.
func ReadStat(pid int) (Stat, error) {
	b, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "stat"))
	if errors.Is(err, unix.ESRCH) { // it ended between open and read
		return Stat{}, fs.ErrNotExist
	}
	if err != nil {
		return Stat{}, err
	}
	st, err := parseStat(b)
	if err != nil {
		return Stat{}, fmt.Errorf("reading /proc/%d/stat: %w", pid, err)
	}
	return st, nil
}

// StatusField returns the value of a line in the text of /proc/PID/status (proc_pid_status(5)); empty: it has none.
func StatusField(status, name string) string {
	for line := range strings.Lines(status) {
		if value, ok := strings.CutPrefix(line, name+":"); ok {
			return strings.TrimSpace(value)
		}
	}
	return ""
}

// Identify names the process that has an id now.
func Identify(pid int) (ID, error) {
	st, err := ReadStat(pid)
	return ID{pid, st.Start}, err
}

// Reap removes the process if it has ended and is a child of this one that nobody waits for.
func (p ID) Reap() {
	if st, err := ReadStat(p.PID); err == nil && st.Start == p.Start && st.Dead() && st.Parent == os.Getpid() {
		_, _ = unix.Wait4(p.PID, nil, unix.WNOHANG, nil)
	}
}

// ID names one process for good: an id alone is used again by the kernel.
type ID struct {
	PID   int
	Start uint64
}

// UserHZ is the unit of what the kernel tells of time in clock ticks (USER_HZ, 100 on every platform that Go knows).
const UserHZ = 100

// StartTime is when the process was started.
func (p ID) StartTime() time.Time {
	return clock.FromBoot(time.Duration(p.Start) * (time.Second / UserHZ))
}

// Alive asks whether exactly this process still runs.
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

// Open gives a pidfd of exactly this process, or unix.ESRCH. The identity is checked after the open, when the
// descriptor already pins the process.
func (p ID) Open() (int, error) {
	fd, err := unix.PidfdOpen(p.PID, 0)
	if errors.Is(err, unix.EINVAL) { // no leader of a thread group has this id any more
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

// Signal sends sig to exactly this process; a process that is gone is no error.
func (p ID) Signal(sig unix.Signal) error {
	fd, err := p.Open()
	if errors.Is(err, errors.ErrUnsupported) { // an old kernel: as exact as it can be
		if alive, err := p.Alive(); err != nil || !alive {
			return err
		}
		if err := unix.Kill(p.PID, sig); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("sending %s to process %d: %w", unix.SignalName(sig), p.PID, err)
		}
		return nil
	}
	if errors.Is(err, unix.ESRCH) {
		return nil
	}
	if err != nil {
		return err
	}
	defer unix.Close(fd)
	if err := unix.PidfdSendSignal(fd, sig, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("sending %s to process %d: %w", unix.SignalName(sig), p.PID, err)
	}
	return nil
}

// List lists every process that can be read. Processes come and go meanwhile; those are left out.
func List() ([]Stat, error) { return list(func(int) bool { return true }) }

// younger lists a process and those that got their ids after it. That is fast also among thousands of older ones.
func younger(pid int) ([]Stat, error) {
	text, _ := os.ReadFile("/proc/loadavg") // it ends with the newest id; unknown counts as 0
	newest, _ := strconv.Atoi(string(bytes.TrimSpace(text[bytes.LastIndexByte(text, ' ')+1:])))
	return list(func(id int) bool { return between(pid, id, newest) })
}

// between reports whether an id lies from one to another. Ids begin again at the bottom.
func between(from, id, to int) bool {
	if from <= to {
		return from <= id && id <= to
	}
	return from <= id || id <= to
}

func list(wanted func(pid int) bool) ([]Stat, error) {
	dir, err := os.Open("/proc")
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	names, err := dir.Readdirnames(-1)
	if err != nil {
		return nil, err
	}
	var all []Stat
	for _, n := range names {
		pid, err := strconv.Atoi(n)
		if err != nil || !wanted(pid) {
			continue
		}
		if st, err := ReadStat(pid); err == nil && !st.Dead() {
			all = append(all, st)
		}
	}
	return all, nil
}

// FindRelated finds the processes that belong to a start without a cgroup: those whose environment carries the start's own
// random mark, and, while main is known to be alive, its session and descendants. Once main is gone its id may stand
// for a stranger's session, so only the mark counts then. An error comes with what was found all the same.
func FindRelated(main ID, mark string) ([]ID, error) {
	all, err := List()
	if err != nil {
		return nil, fmt.Errorf("listing processes: %w", err)
	}
	mainAlive := slices.ContainsFunc(all, func(s Stat) bool { return s.PID == main.PID && s.Start == main.Start })
	ours, hidden := map[int]bool{}, []Stat(nil)
	if mainAlive {
		ours[main.PID] = true
	}
	for _, s := range all {
		marked, err := hasMark(s.PID, mark)
		if mainAlive && s.Session == main.PID || marked {
			ours[s.PID] = true
		} else if errors.Is(err, fs.ErrPermission) && s.Start >= main.Start && s.PID != 1 {
			hidden = append(hidden, s)
		}
	}
	found := withDescendants(all, ours)
	return found, unseen(hidden, ours)
}

// withDescendants adds their descendants to a set of processes, and lists it.
func withDescendants(all []Stat, ours map[int]bool) (found []ID) {
	for grown := true; grown; {
		grown = false
		for _, s := range all {
			if !ours[s.PID] && ours[s.Parent] {
				ours[s.PID], grown = true, true
			}
		}
	}
	for _, s := range all {
		if ours[s.PID] {
			found = append(found, ID{s.PID, s.Start})
		}
	}
	return found
}

// unseen is the doubt about processes that do not let themselves be looked at: without a cgroup of their own, those
// that a resource started are in the agent's.
func unseen(hidden []Stat, ours map[int]bool) error {
	for _, s := range hidden {
		if !ours[s.PID] && systemdCgroupOf(s.PID) == systemdCgroupOf(os.Getpid()) {
			return fmt.Errorf("process %d may belong to it and hides its environment; give the agent CAP_SYS_PTRACE "+
				"(run: had install, then: systemctl restart had): %w", s.PID, fs.ErrPermission)
		}
	}
	return nil
}

// hasMark looks for one NAME=VALUE in the environment a process was started with. The error is fs.ErrPermission for a
// process of another user, or with more rights than this one, where CAP_SYS_PTRACE is missing.
func hasMark(pid int, mark string) (bool, error) {
	b, err := os.ReadFile(filepath.Join("/proc", strconv.Itoa(pid), "environ"))
	if err != nil || mark == "" {
		return false, err
	}
	for v := range bytes.SplitSeq(b, []byte{0}) {
		if string(v) == mark {
			return true, nil
		}
	}
	return false, nil
}
