package proc

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// Family identifies the processes that belong to one start of a program. These are the processes in its
// cgroup or, if it has no cgroup, those that FindRelated returns.
type Family struct {
	Main   ID     // has PID 0 if the main process is unknown
	Cgroup string // directory of the cgroup, if there is one
	Mark   string // NAME=VALUE pair that all members inherit in their environment
}

// execWindow is far longer than an execve needs between releasing the old memory and placing the new environment.
const execWindow = 10 * time.Millisecond

// Members lists the processes of the family. After an error the list may be incomplete.
func (f Family) Members() ([]ID, error) {
	if f.Cgroup != "" && isCgroup2(f.Cgroup) {
		return CgroupProcesses(f.Cgroup)
	}
	return FindRelated(f.Main, f.Mark)
}

// IsEmpty reports whether all processes of the family have exited. It returns false with any error.
func (f Family) IsEmpty() (bool, error) {
	if f.Cgroup != "" {
		if empty, err := CgroupEmpty(f.Cgroup); err != nil || !empty {
			return false, err
		}
	}
	m, err := f.Members()
	if err == nil && len(m) == 0 && f.Cgroup == "" {
		// During execve a process briefly shows no environment, so one empty result proves nothing.
		time.Sleep(execWindow)
		m, err = f.Members()
	}
	return err == nil && len(m) == 0, err
}

// RequestStop sends sig to the process group of the main process. It also sends SIGCONT, so that stopped
// processes can handle the signal.
func (f Family) RequestStop(sig unix.Signal) error {
	for _, s := range []unix.Signal{sig, unix.SIGCONT} {
		if err := unix.Kill(-f.Main.PID, s); err != nil { // The main process may not be a group leader.
			_ = f.Main.Signal(s)
		}
	}
	return nil
}

// Kill kills the whole cgroup if there is one. The caller must signal any remaining members individually.
func (f Family) Kill() {
	if isOwnCgroup(f.Cgroup) && isCgroup2(f.Cgroup) {
		members, _ := CgroupProcesses(f.Cgroup) // The caller checks what is left.
		_ = killCgroup(f.Cgroup, members)
	}
}

// Remove removes the empty cgroup.
func (f Family) Remove() error {
	if f.Cgroup == "" {
		return nil
	}
	return RemoveCgroup(f.Cgroup)
}

// FindRelated finds the processes of a program that has no cgroup: those with mark in their environment,
// those in the session of main, and their descendants. The session counts only while main is alive, because
// its ID may be reused afterwards. After an error the result may be incomplete.
func FindRelated(main ID, mark string) ([]ID, error) {
	all, err := List()
	if err != nil {
		return nil, fmt.Errorf("listing processes: %w", err)
	}
	mainAlive := slices.ContainsFunc(all, func(s Stat) bool { return s.PID == main.PID && s.Start == main.Start })
	related := map[int]bool{}
	var unreadable []Stat
	if mainAlive {
		related[main.PID] = true
	}
	for _, s := range all {
		marked, err := hasMark(s.PID, mark)
		inSession := mainAlive && s.Session == main.PID
		mayBeDescendant := s.Start >= main.Start && s.PID != 1
		if inSession || marked {
			related[s.PID] = true
		} else if errors.Is(err, fs.ErrPermission) && mayBeDescendant {
			unreadable = append(unreadable, s)
		}
	}
	found := withDescendants(all, related)
	return found, checkUnreadable(unreadable, related)
}

// withDescendants extends the set of PIDs in related by their descendants, and returns the IDs of the whole
// set.
func withDescendants(all []Stat, related map[int]bool) (found []ID) {
	for grown := true; grown; {
		grown = false
		for _, s := range all {
			if !related[s.PID] && related[s.Parent] {
				related[s.PID] = true
				grown = true
			}
		}
	}
	for _, s := range all {
		if related[s.PID] {
			found = append(found, ID{s.PID, s.Start})
		}
	}
	return found
}

// checkUnreadable returns an error if a process whose environment is unreadable could belong to the program.
// A program without its own cgroup runs in the agent's cgroup, so processes in other cgroups are ruled out.
func checkUnreadable(unreadable []Stat, related map[int]bool) error {
	for _, s := range unreadable {
		if !related[s.PID] && systemdCgroupOf(s.PID) == systemdCgroupOf(os.Getpid()) {
			return fmt.Errorf("cannot read the environment of process %d, which may belong to the service. "+
				"To give the agent CAP_SYS_PTRACE, run `had install` and then "+
				"`systemctl restart had`: %w", s.PID, fs.ErrPermission)
		}
	}
	return nil
}
