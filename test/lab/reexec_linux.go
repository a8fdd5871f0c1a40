package lab

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// reexecEnv is set in the child process of Reexec.
const reexecEnv = "HAD_LAB_USERNS"

// checkPermitted returns an error that wraps ErrNotPermitted if this process lacks the tools or privileges
// for a lab.
func checkPermitted() error {
	for _, tool := range []string{"nsenter", "nft"} {
		if _, err := exec.LookPath(tool); err != nil {
			return fmt.Errorf("%w: %w (packages util-linux and nftables)", ErrNotPermitted, err)
		}
	}
	err := onOwnThread(func() error { return unix.Unshare(unix.CLONE_NEWNET) })
	if err != nil {
		return fmt.Errorf("%w (%w): run as root, or where user namespaces are allowed", ErrNotPermitted, err)
	}
	return nil
}

// Reexec lets an unprivileged user create labs. It runs the current program again as root of new user, mount,
// PID and network namespaces, and waits for it. Call it at the start of main or TestMain:
//
//	if code, done, err := lab.Reexec(); done { os.Exit(code) } else if err != nil { ... }
//
// done is false for real root and in the child process, which both continue normally. The error wraps
// ErrNotPermitted if the kernel or a security module denies user namespaces.
//
// In a user namespace, nodes have no cgroups: FreezeAll signals processes one at a time, and BootSystemd
// fails. All processes are killed when the child exits.
//
// Reexec is also the entry point of the helper process of a StallMeter.
func Reexec() (code int, done bool, err error) {
	if os.Getenv(stallsEnv) != "" {
		return stallMeterMain(), true, nil
	}
	if os.Getenv(reexecEnv) != "" {
		return 0, false, enterUserNS()
	}
	if os.Geteuid() == 0 {
		return 0, false, nil
	}
	exe, err := os.Executable()
	if err != nil {
		return 0, false, fmt.Errorf("finding the current executable: %w", err)
	}
	cmd := exec.Command(exe, os.Args[1:]...)
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	cmd.Env = append(os.Environ(), reexecEnv+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{
		Pdeathsig:   unix.SIGKILL, // sent when the forking thread exits, hence LockOSThread below
		Cloneflags:  unix.CLONE_NEWUSER | unix.CLONE_NEWNET | unix.CLONE_NEWNS | unix.CLONE_NEWPID,
		UidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Geteuid(), Size: 1}},
		GidMappings: []syscall.SysProcIDMap{{ContainerID: 0, HostID: os.Getegid(), Size: 1}},
	}
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	if err := cmd.Start(); err != nil {
		return 0, false, fmt.Errorf("%w: user namespaces refused (%w): see kernel.unprivileged_userns_clone, "+
			"user.max_user_namespaces and kernel.apparmor_restrict_unprivileged_userns, or run as root", ErrNotPermitted, err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	go forwardSignals(ctx, cmd.Process)
	err = cmd.Wait()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		return max(exit.ExitCode(), 1), true, nil // ExitCode is -1 if a signal killed the child.
	}
	return 0, err == nil, err
}

// forwardSignals passes termination signals on to p, which is responsible for the cleanup.
func forwardSignals(ctx context.Context, p *os.Process) {
	c := make(chan os.Signal, 4)
	signal.Notify(c, syscall.SIGTERM, syscall.SIGINT, syscall.SIGHUP)
	defer signal.Stop(c)
	for {
		select {
		case <-ctx.Done():
			return
		case s := <-c:
			p.Signal(s) // The process may already have exited.
		}
	}
}

// enterUserNS mounts a private /proc, /run and /sys for the child process of Reexec.
func enterUserNS() error {
	os.Unsetenv(reexecEnv)
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return fmt.Errorf("%w: making mounts private in the user namespace (%w): a security module may deny it",
			ErrNotPermitted, err)
	}
	if err := unix.Mount("proc", "/proc", "proc", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC, ""); err != nil {
		return fmt.Errorf("%w: mounting /proc in the user namespace (%w): containers often hide parts of /proc",
			ErrNotPermitted, err)
	}
	if err := unix.Mount("tmpfs", "/run", "tmpfs", unix.MS_NOSUID|unix.MS_NODEV, "mode=755"); err != nil {
		return fmt.Errorf("%w: mounting /run in the user namespace: %w", ErrNotPermitted, err)
	}
	// A fresh sysfs shows the new network namespace. The lab does not depend on it, so errors are ignored.
	_ = unix.Mount("sysfs", "/sys", "sysfs", unix.MS_NOSUID|unix.MS_NODEV|unix.MS_NOEXEC|unix.MS_RDONLY, "")
	return nil
}
