package hold

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
	"hacluster/vip/internal/nl"
)

const (
	// holderName is the name of the holder in the process list.
	holderName = "had-hold"
	// nobody is the user and the group of the holder.
	nobody = 65534

	replyTimeout = 5 * time.Second
	maxReplySize = 1 << 20
)

// The descriptors that the holder inherits. The last one is missing if the kernel has no IPv6.
const (
	fdControl = 3 + iota
	fdClosedPort
	fdListener4
	fdListener6
)

// init turns this process into the holder before the program can read any configuration or key.
func init() {
	if len(os.Args) != 1 || os.Args[0] != holderName {
		return
	}
	_ = os.WriteFile("/proc/self/comm", []byte(holderName), 0) // The name is only for display.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte("0"), 0)
	for fd := fdControl; fd <= fdListener6; fd++ {
		unix.CloseOnExec(fd) // DropPrivileges closes all others.
	}
	if proc.DropPrivileges(nobody, nobody, nil) != nil || runHolder() != nil {
		os.Exit(1)
	}
	os.Exit(0)
}

// holderConn is the agent's connection to the holder. The holder exits when it has neither an agent nor any work.
type holderConn struct{ net.Conn }

// startHolder runs this program again as the holder. The process gets its sockets, but no environment and no terminal.
func startHolder(ns nl.Namespace, socket string) (*holderConn, error) {
	var files []*os.File
	defer func() {
		for _, f := range files {
			f.Close()
		}
	}()
	inherit := func(f *os.File, err error) error {
		if err == nil {
			files = append(files, f)
		}
		return err
	}
	err := ns.Do(func() error {
		err := errors.Join(inherit(listenForAgent(socket)), inherit(reserveClosedPort()), inherit(listenTransparently(ipv4.loopback)))
		_ = inherit(listenTransparently(ipv6.loopback)) // Without this listener, no IPv6 address is held.
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("opening the sockets of the holder: %w", err)
	}
	conn, err := dialHolder(socket)
	if err != nil {
		return nil, err
	}

	// /proc/self/exe is this version of the program, even after an upgrade has replaced the file.
	cmd := &exec.Cmd{Path: "/proc/self/exe", Args: []string{holderName}, Env: []string{"GOMAXPROCS=1", "GOGC=25"}, Dir: "/",
		ExtraFiles: files, SysProcAttr: &syscall.SysProcAttr{Setsid: true}}
	if err := proc.WithNormalPriority(func() error { return ns.Do(cmd.Start) }); err != nil {
		conn.Close()
		return nil, fmt.Errorf("starting the holder: %w", err)
	}
	go cmd.Wait()
	return conn, nil
}

func listenForAgent(socket string) (*os.File, error) {
	_ = os.Remove(socket) // If it stays, ListenUnix fails.
	l, err := net.ListenUnix("unix", &net.UnixAddr{Name: socket})
	if err != nil {
		return nil, err
	}
	defer l.Close()
	l.SetUnlinkOnClose(false)
	if err := os.Chmod(socket, 0o600); err != nil {
		return nil, err
	}
	return l.File()
}

func dialHolder(socket string) (*holderConn, error) {
	conn, err := net.DialTimeout("unix", socket, replyTimeout)
	if err != nil {
		return nil, err
	}
	return &holderConn{conn}, nil
}

// exchange sends a request and waits for the reply.
func (c *holderConn) exchange(req request) (r reply, err error) {
	_ = c.SetDeadline(time.Now().Add(replyTimeout)) // It fails only on a closed connection.
	if err := json.NewEncoder(c).Encode(req); err != nil {
		return reply{}, err
	}
	if err := json.NewDecoder(io.LimitReader(c, maxReplySize)).Decode(&r); err != nil {
		return reply{}, err
	}
	return r, nil
}

// isRoot reports whether the other end of a connection runs as root.
func isRoot(conn *net.UnixConn) (isRoot bool) {
	raw, err := conn.SyscallConn()
	if err != nil {
		return false
	}
	_ = raw.Control(func(fd uintptr) {
		peer, err := unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
		isRoot = err == nil && peer.Uid == 0
	})
	return isRoot
}
