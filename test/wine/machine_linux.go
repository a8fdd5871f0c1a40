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

// runScript is the template of a script that runs a Windows program in a machine, in the caller's working
// directory. It buffers standard error in a file. Wine may start a desktop process that inherits the
// descriptor, and the reader of a pipe would then wait for that process.
const runScript = `#!/bin/sh
export %s
errors=$(mktemp)
trap 'cat "$errors" >&2; rm "$errors"' EXIT
nsenter --target %d --mount --pid --net /bin/sh -c 'cd "$0" && exec wine-stable "$@"' "$PWD" "$@" 2>"$errors"
`

// maxDesktops limits the number of explorer.exe processes. A healthy machine has one or two. If a library is
// missing, each starts another, which leads to hundreds within two minutes.
const maxDesktops = 8

var errTooManyDesktops = errors.New("killed the machine because explorer.exe keeps spawning: " +
	"the wine installation is incomplete; remove it from the lab's cache and try again")

// A Machine is a wine instance with its own disk, processes and service control manager. It uses the network
// namespace of the thread that starts it.
type Machine struct {
	dir  string
	cmd  *exec.Cmd
	in   io.Closer
	out  io.ReadCloser
	done chan struct{}
	err  error // valid when done is closed
}

// Start starts a machine in dir, after installing wine if necessary. It writes the script dir/run, which runs
// a program in the machine. If dir contains the disk of an earlier machine, that disk is reused.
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
	// An idle cmd.exe keeps wine's services running. Otherwise they would restart for each program, which
	// takes up to 14 seconds.
	m, err := boot(i.tree, i.disk, disk, "wine-stable", "cmd")
	if err != nil {
		return nil, fmt.Errorf("starting a machine: %w", err)
	}
	if _, err := m.out.Read(make([]byte, 1)); err != nil { // The first output shows that wine is ready.
		return nil, fmt.Errorf("starting a machine: wine exited: %w", errors.Join(err, m.Close()))
	}
	m.dir = dir
	script := fmt.Sprintf(runScript, strings.Join(environment(disk), " "), m.cmd.Process.Pid)
	if err := os.WriteFile(filepath.Join(dir, "run"), []byte(script), 0o755); err != nil {
		return nil, errors.Join(fmt.Errorf("starting a machine: %w", err), m.Close())
	}
	return m, nil
}

// createBaseDisk initializes wine's registry and system files in dir.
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

// boot starts a machine that runs until command exits. If baseDisk is not empty, disk is mounted as an
// overlay on it.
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

// watch waits for the machine's PID 1 to exit, and kills it if there are more than maxDesktops desktops.
func (m *Machine) watch() {
	defer close(m.done)
	ended := make(chan error, 1)
	go func() { ended <- m.cmd.Wait() }()
	tick := time.NewTicker(5 * time.Second)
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

// countDesktops returns the number of explorer.exe processes in the machine.
func (m *Machine) countDesktops() (n int) {
	names, _ := filepath.Glob(fmt.Sprintf("/proc/%d/root/proc/[0-9]*/comm", m.cmd.Process.Pid))
	for _, name := range names {
		if comm, err := os.ReadFile(name); err == nil && string(comm) == "explorer.exe\n" {
			n++
		}
	}
	return n
}

// Path converts an absolute Windows path to a path that works on Linux while the machine runs.
func (m *Machine) Path(windowsPath string) string {
	drive, rest, _ := strings.Cut(windowsPath, ":")
	return fmt.Sprintf("/proc/%d/root%s/disk/drive_%s%s", m.cmd.Process.Pid, m.dir, strings.ToLower(drive),
		strings.ReplaceAll(rest, `\`, "/"))
}

// AddDrive adds an empty drive, such as "D:".
func (m *Machine) AddDrive(drive string) error {
	dir := m.Path(drive)
	if err := os.Mkdir(dir, 0o755); err != nil {
		return err
	}
	return os.Symlink("../"+filepath.Base(dir), filepath.Join(dir, "../dosdevices", strings.ToLower(drive)))
}

// Done returns a channel that is closed when the machine has stopped, because of Close or a failure of wine.
func (m *Machine) Done() <-chan struct{} { return m.done }

// Close kills all processes of the machine. If the machine had already failed, Close returns the reason.
func (m *Machine) Close() error {
	select {
	case <-m.done:
		return errors.Join(m.err, m.in.Close(), m.out.Close())
	default:
	}
	err := m.cmd.Process.Kill()
	<-m.done
	_ = m.in.Close() // Wait has already closed the pipe.
	return errors.Join(err, m.out.Close())
}
