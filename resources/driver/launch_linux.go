package driver

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"hacluster/internal/proc"
)

// stopSignal reads the name of a signal; empty is the default.
func stopSignal(name string) (unix.Signal, error) {
	if name == "" {
		return unix.SIGTERM, nil
	}
	full := strings.ToUpper(name)
	if !strings.HasPrefix(full, "SIG") {
		full = "SIG" + full
	}
	sig := unix.SignalNum(full)
	if sig == 0 {
		return 0, fmt.Errorf("stop_signal %q is not a signal", name)
	}
	return sig, nil
}

// describe says how a child ended.
func describe(st *os.ProcessState) string {
	ws, ok := st.Sys().(syscall.WaitStatus)
	if ok && ws.Signaled() {
		return "killed by " + unix.SignalName(ws.Signal())
	}
	return fmt.Sprintf(proc.ExitStatus+" %d", st.ExitCode())
}

// startIn forks directly into the cgroup (clone3, Linux 5.7). Where the kernel or a container's filter refuses that,
// the process is started without a cgroup. Then the record has none, so that nobody searches the wrong cgroup later.
func startIn(cmd *exec.Cmd, r *Record) error {
	if r.Cgroup == "" {
		return proc.Start(cmd)
	}
	fd, err := unix.Open(r.Cgroup, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return fmt.Errorf("opening cgroup %s: %w", r.Cgroup, err)
	}
	defer unix.Close(fd)
	cmd.SysProcAttr.UseCgroupFD, cmd.SysProcAttr.CgroupFD = true, fd
	err = proc.Start(cmd)
	refused := slices.ContainsFunc([]error{unix.ENOSYS, unix.EINVAL, unix.EPERM, unix.EOPNOTSUPP, unix.EBUSY},
		func(e error) bool { return errors.Is(err, e) })
	if !refused {
		return err
	}
	_ = proc.RemoveCgroup(r.Cgroup) // an empty cgroup does no harm
	r.Cgroup = ""
	again := exec.Command(cmd.Path)
	again.Args, again.Env, again.Dir, again.Stdout, again.Stderr = cmd.Args, cmd.Env, cmd.Dir, cmd.Stdout, cmd.Stderr
	attr := *cmd.SysProcAttr
	attr.UseCgroupFD = false
	again.SysProcAttr = &attr
	if e := proc.Start(again); e != nil {
		return e
	}
	*cmd = *again
	return nil
}

// startAlone starts a command that is killed with its descendants when its context ends. Call end after Wait.
func startAlone(cmd *exec.Cmd) (end func(), err error) {
	cmd.Cancel = func() error { return proc.KillTree(cmd.Process.Pid) }
	return func() {}, proc.Start(cmd)
}
