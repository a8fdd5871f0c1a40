package wine

import (
	"context"
	_ "embed"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"
)

//go:embed machine.sh
var machineScript string

// runScript is a script that runs a program for Windows in a machine, in the folder in which it is called. What the program
// writes to standard error comes at its end: wine may start a desktop with it, which keeps that open, and whoever reads
// it would wait for the desktop.
const runScript = `#!/bin/sh
export %s
errors=$(mktemp)
trap 'cat "$errors" >&2; rm "$errors"' EXIT
nsenter --target %d --mount --pid --net /bin/sh -c 'cd "$0" && exec wine-stable "$@"' "$PWD" "$@" 2>"$errors"
`

// maxDesktops is how many explorer.exe may run. A machine has one or two. When a library is missing, each of them
// starts another, hundreds in two minutes.
const maxDesktops = 8

var errTooManyDesktops = errors.New("explorer.exe starts itself again and again, so the machine was ended: wine is not " +
	"installed completely; remove its folder in the cache and try again")

// Machine is a Windows of its own: a disk, processes and a service control manager. It is in the network namespace of
// the process that starts it.
type Machine struct {
	cmd  *exec.Cmd
	in   io.Closer
	out  io.ReadCloser
	done chan struct{}
	err  error // read it after ended
}

// Start starts a machine in a folder of its own, and first installs wine if it is not there. The script "run" in the
// folder runs a program in the machine. A folder that had a machine before keeps its disk.
func Start(ctx context.Context, dir string) (*Machine, error) {
	i, err := install(ctx)
	if err != nil {
		return nil, err
	}
	disk := filepath.Join(dir, "disk")
	for _, d := range []string{disk, disk + ".changes", disk + ".work"} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			return nil, fmt.Errorf("starting a machine: %w", err)
		}
	}
	// A program that waits for input keeps the services of wine running. Otherwise they start again for each program,
	// which takes up to 14 s.
	m, err := boot(i.tree, i.disk, disk, "wine-stable", "cmd")
	if err != nil {
		return nil, fmt.Errorf("starting a machine: %w", err)
	}
	if _, err := m.out.Read(make([]byte, 1)); err != nil { // its first output: everything is mounted and running
		return nil, fmt.Errorf("starting a machine: wine ended: %w", errors.Join(err, m.Close()))
	}
	script := fmt.Sprintf(runScript, strings.Join(environment(disk), " "), m.cmd.Process.Pid)
	if err := os.WriteFile(filepath.Join(dir, "run"), []byte(script), 0o755); err != nil {
		return nil, errors.Join(fmt.Errorf("starting a machine: %w", err), m.Close())
	}
	return m, nil
}

// createBaseDisk makes the first disk: the registry and the system files of wine.
func createBaseDisk(ctx context.Context, tree, dir string) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	m, err := boot(tree, "", dir, "sh", "-c", "wine-stable wineboot -i && wineserver-stable -w")
	if err != nil {
		return err
	}
	defer m.Close()
	ctx, cancel := context.WithTimeout(ctx, 10*time.Minute)
	defer cancel()
	select {
	case <-m.done:
		return m.err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// boot starts process 1 of a machine, which runs a command. The machine ends with it.
func boot(tree, baseDisk, disk string, command ...string) (*Machine, error) {
	out, w, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer w.Close()
	cmd := exec.Command("/bin/sh", append([]string{"-c", machineScript, "machine", tree, baseDisk, disk}, command...)...)
	cmd.Env = append(os.Environ(), environment(disk)...)
	cmd.Stdout = w
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID, Setpgid: true}
	in, err := cmd.StdinPipe()
	if err != nil {
		return nil, errors.Join(err, out.Close())
	}
	if err := cmd.Start(); err != nil {
		return nil, errors.Join(err, in.Close(), out.Close())
	}
	m := &Machine{cmd: cmd, in: in, out: out, done: make(chan struct{})}
	go m.watch()
	return m, nil
}

func environment(disk string) []string {
	return []string{"WINEPREFIX=" + disk, "WINEDEBUG=-all", "WINEDLLOVERRIDES=mscoree,mshtml="}
}

// watch waits for the end of process 1, and ends it when its desktops multiply.
func (m *Machine) watch() {
	defer close(m.done)
	ended := make(chan error, 1)
	go func() { ended <- m.cmd.Wait() }()
	tick := time.NewTicker(time.Second)
	defer tick.Stop()
	for {
		select {
		case m.err = <-ended:
			return
		case <-tick.C:
			if m.countDesktops() > maxDesktops {
				err := m.cmd.Process.Kill()
				<-ended
				m.err = errors.Join(errTooManyDesktops, err)
				return
			}
		}
	}
}

// countDesktops counts the processes explorer.exe of the machine.
func (m *Machine) countDesktops() (n int) {
	own, err := os.Readlink(fmt.Sprintf("/proc/%d/ns/pid", m.cmd.Process.Pid))
	if err != nil {
		return 0
	}
	names, _ := filepath.Glob("/proc/[0-9]*/comm")
	for _, name := range names {
		comm, err := os.ReadFile(name)
		if err != nil || string(comm) != "explorer.exe\n" {
			continue
		}
		if ns, err := os.Readlink(filepath.Join(filepath.Dir(name), "ns/pid")); err == nil && ns == own {
			n++
		}
	}
	return n
}

// Done is closed when the machine has ended, by Close or because wine broke.
func (m *Machine) Done() <-chan struct{} { return m.done }

// Close cuts the power: every process of the machine is killed. The error is that of a machine that ended before.
func (m *Machine) Close() error {
	select {
	case <-m.done:
		return errors.Join(m.err, m.in.Close(), m.out.Close())
	default:
	}
	err := m.cmd.Process.Kill()
	<-m.done
	_ = m.in.Close() // the other end has gone
	return errors.Join(err, m.out.Close())
}
