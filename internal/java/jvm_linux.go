package java

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/proc"
)

// JVM is a process with HotSpot. It is asked as jcmd does, by its socket, because most servers have no JDK, and because
// jcmd as the service's user does not get through the sandbox of Debian's Tomcat.
type JVM struct {
	proc.ID
	inner string // its process id in its own namespace
	root  string // its file system
}

// FindJVM returns the first JVM among processes; nil: there is none, or a signal would end it.
func FindJVM(pids []int) *JVM {
	for _, pid := range pids {
		dir := filepath.Join("/proc", strconv.Itoa(pid))
		maps, _ := os.ReadFile(dir + "/maps")
		status, _ := os.ReadFile(dir + "/status")
		id, err := proc.Identify(pid)
		if err != nil || !strings.Contains(string(maps), "/libjvm.so") || !catches(string(status), unix.SIGQUIT) {
			continue
		}
		inner := strings.Fields(proc.StatusField(string(status), "NSpid"))
		if len(inner) == 0 {
			inner = []string{strconv.Itoa(pid)}
		}
		return &JVM{id, inner[len(inner)-1], dir + "/root"}
	}
	return nil
}

const longest = 4 * time.Second // for one answer

// catches reports that a process has a handler for a signal. A JVM with -Xrs, or one that has just begun, has none for
// SIGQUIT, and would be killed by it.
func catches(status string, sig unix.Signal) bool {
	caught, err := strconv.ParseUint(proc.StatusField(status, "SigCgt"), 16, 64)
	return err == nil && caught&(1<<(sig-1)) != 0
}

// Running reports whether it has not ended.
func (j *JVM) Running() bool {
	alive, err := j.Alive()
	return alive && err == nil
}

// Execute has the JVM carry out a command of the tools of the JDK, and returns what it prints.
func (j *JVM) Execute(ctx context.Context, command ...string) (string, error) {
	if j == nil {
		return "", errors.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, longest)
	defer cancel()
	path := filepath.Join(j.root, "tmp/.java_pid"+j.inner)
	conn, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err != nil {
		if err := j.open(ctx, path); err != nil {
			return "", err
		}
		if conn, err = new(net.Dialer).DialContext(ctx, "unix", path); err != nil {
			return "", fmt.Errorf("asking the JVM: %w", err)
		}
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	// the version of the protocol, the command, and always three arguments
	request := strings.Join(append([]string{"1"}, command...), "\x00") + strings.Repeat("\x00", 5-len(command))
	if _, err := io.WriteString(conn, request); err != nil {
		return "", fmt.Errorf("asking the JVM: %w", err)
	}
	answer, err := io.ReadAll(io.LimitReader(conn, MaxResponseSize))
	code, text, _ := strings.Cut(string(answer), "\n")
	if err != nil && text == "" {
		return "", fmt.Errorf("the JVM does not answer: %w", errors.Join(ctx.Err(), err))
	}
	if code != "0" {
		return "", fmt.Errorf("the JVM refuses %s: %q", command[0], answer[:min(len(answer), 200)])
	}
	return text, nil
}

// open has the JVM open its socket: SIGQUIT means that, while a certain file is there. If the JVM does not allow it, it
// writes a thread dump to its log instead.
func (j *JVM) open(ctx context.Context, path string) error {
	remove, err := j.attach()
	defer remove()
	if err := j.Signal(unix.SIGQUIT); err != nil {
		return fmt.Errorf("asking the JVM: %w", err)
	}
	for {
		if _, err := os.Stat(path); err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Millisecond):
		}
		if ctx.Err() != nil || !j.Running() {
			return errors.Join(errors.New("the JVM does not open its socket; its thread dump may be in its log"), err)
		}
	}
}

// attach makes the file that tells the JVM to open its socket. Whoever runs the JVM may have made its file system, with
// links and mounts to places where only root may write: there, nothing is made.
func (j *JVM) attach() (remove func(), err error) {
	var owner unix.Stat_t
	if err := unix.Stat(filepath.Dir(j.root), &owner); err != nil {
		return func() {}, err
	}
	dir, err := os.OpenRoot(filepath.Join(j.root, "tmp"))
	if err != nil {
		return func() {}, err
	}
	info, err := dir.Stat(".")
	if err == nil {
		of := info.Sys().(*syscall.Stat_t)
		if of.Uid != owner.Uid && of.Mode&0o002 == 0 && (of.Gid != owner.Gid || of.Mode&0o020 == 0) {
			err = fmt.Errorf("its user may not write in %s", dir.Name())
		}
	}
	if err != nil {
		return func() { dir.Close() }, err
	}
	name := ".attach_pid" + j.inner
	f, err := dir.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
	if err != nil {
		return func() { dir.Close() }, err
	}
	// a file of somebody else does not count
	err = errors.Join(f.Chown(int(owner.Uid), int(owner.Gid)), f.Close())
	return func() { _ = dir.Remove(name); dir.Close() }, err
}
