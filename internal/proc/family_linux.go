package proc

import (
	"time"

	"golang.org/x/sys/unix"
)

// Family is the processes of one start of a program: those in its cgroup or, without one, those that descend from it.
type Family struct {
	Main   ID     // PID 0: not known
	Cgroup string // empty: none
	Mark   string // NAME=VALUE in the environment of all
}

// execWindow is far longer than an execve needs between releasing the old memory and placing the new environment.
const execWindow = 10 * time.Millisecond

// Members lists the processes. With an error the list may be incomplete.
func (f Family) Members() ([]ID, error) {
	if f.Cgroup != "" && isCgroup2(f.Cgroup) {
		return CgroupProcesses(f.Cgroup)
	}
	return FindRelated(f.Main, f.Mark)
}

// IsEmpty reports whether no process is left.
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

// RequestStop sends a signal to the process group of the main process, and SIGCONT so that stopped processes handle it.
func (f Family) RequestStop(sig unix.Signal) error {
	for _, s := range []unix.Signal{sig, unix.SIGCONT} {
		if err := unix.Kill(-f.Main.PID, s); err != nil { // main may not lead a process group: then only main
			_ = f.Main.Signal(s)
		}
	}
	return nil
}

// Kill kills all at once where the kernel can. It cannot for those that have left the cgroup, or without one.
func (f Family) Kill() {
	if isOwnCgroup(f.Cgroup) {
		killCgroup(f.Cgroup)
	}
}

// Remove removes the empty cgroup.
func (f Family) Remove() error {
	if f.Cgroup == "" {
		return nil
	}
	return RemoveCgroup(f.Cgroup)
}
