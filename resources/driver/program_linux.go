package driver

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
)

// lookPath finds a program in the PATH that the resource will have, which differs from the agent's.
func lookPath(name string) (string, error) {
	if strings.Contains(name, "/") {
		return name, nil
	}
	for _, dir := range filepath.SplitList(proc.SearchPath) {
		p := filepath.Join(dir, name)
		if st, err := os.Stat(p); err == nil && !st.IsDir() && st.Mode()&0o111 != 0 {
			return p, nil
		}
	}
	return "", fmt.Errorf("program %q was not found in %s: %w", name, proc.SearchPath, fs.ErrNotExist)
}

// CheckPrograms returns why this node cannot execute one of the programs, or "" if it finds no problem.
func CheckPrograms(names ...string) string {
	for _, name := range names {
		path, err := lookPath(name)
		if err != nil {
			return fmt.Sprintf("program %s is not installed (searched in %s)", name, proc.SearchPath)
		}
		switch st, err := os.Stat(path); {
		case errors.Is(err, fs.ErrNotExist):
			return fmt.Sprintf("program %s does not exist", path)
		case err == nil && st.IsDir():
			return fmt.Sprintf("program %s is a directory", path)
		case err == nil && st.Mode()&0o111 == 0:
			return fmt.Sprintf("program %s is not executable; run: chmod +x %s", path, path)
		}
	}
	return ""
}

// attributesForUser returns the process attributes and base environment for running a program in a new
// session as the named user. An empty name means the user of this process.
func attributesForUser(name string) (*syscall.SysProcAttr, []string, error) {
	attr := &syscall.SysProcAttr{Setsid: true}
	env := []string{"PATH=" + proc.SearchPath, "LANG=C.UTF-8"}
	if name == "" {
		u, err := user.Current()
		if err != nil {
			return attr, append(env, "HOME=/", "USER="+strconv.Itoa(os.Getuid())), nil
		}
		return attr, append(env, loginEnv(u)...), nil
	}
	credential, login, err := lookUpCredential(name)
	attr.Credential = credential
	return attr, append(env, login...), err
}

func loginEnv(u *user.User) []string {
	return []string{"HOME=" + u.HomeDir, "USER=" + u.Username, "LOGNAME=" + u.Username}
}

// lookUpCredential resolves a user name or number to its IDs, groups and login variables.
func lookUpCredential(name string) (*syscall.Credential, []string, error) {
	u, err := user.Lookup(name)
	if err != nil {
		if _, e := strconv.ParseUint(name, 10, 32); e != nil {
			return nil, nil, fmt.Errorf("looking up user: %w", err)
		}
		if u, err = user.LookupId(name); err != nil {
			return nil, nil, fmt.Errorf("looking up user: %w", err)
		}
	}
	ids, err := u.GroupIds()
	if err != nil {
		return nil, nil, fmt.Errorf("looking up groups of user %s: %w", name, err)
	}
	nums := make([]uint32, 0, len(ids)+2)
	for _, id := range append([]string{u.Uid, u.Gid}, ids...) {
		n, err := strconv.ParseUint(id, 10, 32)
		if err != nil {
			return nil, nil, fmt.Errorf("looking up user %s: id %q: %w", name, id, err)
		}
		nums = append(nums, uint32(n))
	}
	return &syscall.Credential{Uid: nums[0], Gid: nums[1], Groups: nums[2:]}, loginEnv(u), nil
}

// parseStopSignal parses a signal name, with or without the SIG prefix. The default is SIGTERM.
func parseStopSignal(name string) (unix.Signal, error) {
	if name == "" {
		return unix.SIGTERM, nil
	}
	full := strings.ToUpper(name)
	if !strings.HasPrefix(full, "SIG") {
		full = "SIG" + full
	}
	sig := unix.SignalNum(full)
	if sig == 0 {
		return 0, fmt.Errorf("stop_signal %q is not a valid signal name", name)
	}
	return sig, nil
}

// describeExit returns the exit status of a child or the signal that killed it.
func describeExit(st *os.ProcessState) string {
	ws, ok := st.Sys().(syscall.WaitStatus)
	if ok && ws.Signaled() {
		return "killed by " + unix.SignalName(ws.Signal())
	}
	return fmt.Sprintf("exit status %d", st.ExitCode())
}

// startInFamily forks cmd directly into the cgroup of r (clone3, Linux 5.7). If the kernel or a seccomp
// filter refuses that, it starts the program without a cgroup and clears r.Cgroup, because the empty cgroup
// would later pass as proof of a stop.
func startInFamily(cmd *exec.Cmd, r *pidRecord) error {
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
	refused := slices.ContainsFunc([]error{unix.ENOSYS, unix.E2BIG, unix.EINVAL, unix.EPERM, unix.EOPNOTSUPP, unix.EBUSY},
		func(e error) bool { return errors.Is(err, e) })
	if !refused {
		return err
	}
	_ = proc.RemoveCgroup(r.Cgroup) // An empty cgroup does no harm.
	r.Cgroup = ""
	// An exec.Cmd cannot be started twice, so retry with a copy.
	retry := exec.Command(cmd.Path)
	retry.Args = cmd.Args
	retry.Env = cmd.Env
	retry.Dir = cmd.Dir
	retry.Stdout, retry.Stderr = cmd.Stdout, cmd.Stderr
	attr := *cmd.SysProcAttr
	attr.UseCgroupFD = false
	retry.SysProcAttr = &attr
	if e := proc.Start(retry); e != nil {
		return e
	}
	*cmd = *retry
	return nil
}

// startIsolated starts a command that is killed with its descendants when its context is done. The caller
// must call release after cmd.Wait.
func startIsolated(cmd *exec.Cmd) (release func(), err error) {
	cmd.Cancel = func() error { return proc.KillTree(cmd.Process.Pid) }
	return func() {}, proc.Start(cmd)
}
