package java

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
)

// JVM is a running Java process. This package speaks the attach protocol itself instead of running jcmd,
// because most servers have no JDK, and because jcmd cannot reach into the sandbox of Debian's Tomcat as the
// service's user.
type JVM struct {
	proc.ID
	namespacePID string // PID of the process in its own PID namespace
	tmp          string // directory of the attach socket, as the process sees it
	perfData     string // the file with the JVM's counters, as the process sees it, or ""
	files        servicefs.FS

	// takesSignal means that SIGQUIT asks the JVM to open its attach socket. The signal would kill a JVM that runs with -Xrs or has
	// only just started, and OpenJ9 would write a large file for each one.
	takesSignal bool
}

// FindJVM returns the first of the processes that is a JVM, or nil if there is none. user is the
// configured user of their service.
func FindJVM(pids []int, user string) *JVM {
	for _, pid := range pids {
		p, err := procfs.NewProc(pid)
		if err != nil {
			continue
		}
		mappings, _ := p.ProcMaps()
		if findMappedFile(mappings, "/libjvm.so") == "" {
			continue
		}
		dir := filepath.Join("/proc", strconv.Itoa(pid))
		status, _ := os.ReadFile(dir + "/status")
		id, err := proc.Identify(pid)
		if err != nil {
			continue
		}
		files, err := servicefs.ForProcess(pid, user)
		if err != nil {
			continue
		}
		return &JVM{ID: id, namespacePID: strconv.Itoa(innermostPID(p)), tmp: "/tmp", files: files,
			perfData:    findMappedFile(mappings, "/hsperfdata_"),
			takesSignal: catchesSignal(string(status), unix.SIGQUIT) && findMappedFile(mappings, "/libj9vm") == ""}
	}
	return nil
}

// findMappedFile returns the first mapped file whose path contains a text, or "".
func findMappedFile(mappings []*procfs.ProcMap, part string) string {
	for _, m := range mappings {
		if strings.Contains(m.Pathname, part) {
			return m.Pathname
		}
	}
	return ""
}

// GarbageCollectionTime returns how long the JVM has collected garbage since its start. found is false for a nil JVM, and
// without the file of its counters, as with -XX:-UsePerfData.
func (j *JVM) GarbageCollectionTime() (total time.Duration, found bool) {
	return readPauseTime(j.readCounters())
}

func (j *JVM) readCounters() counters {
	if j == nil || j.perfData == "" {
		return counters{}
	}
	const maxSize = 2 << 20 // the limit of -XX:PerfDataMemorySize
	data, _ := j.files.ReadFile(j.perfData, maxSize)
	return parseCounters(data)
}

// HasAttachDisabled reports whether the JVM runs with -XX:+DisableAttachMechanism. Execute then only makes it write a thread
// dump to its log.
func (j *JVM) HasAttachDisabled() bool {
	// The counters also reflect an option that comes from a file.
	if capabilities := j.readCounters().texts["sun.rt.jvmCapabilities"]; capabilities != "" {
		return capabilities[0] == '0'
	}

	var options []byte
	for _, name := range []string{"environ", "cmdline"} {
		text, _ := os.ReadFile(filepath.Join("/proc", strconv.Itoa(j.PID), name))
		options = append(options, text...)
	}
	return bytes.LastIndex(options, []byte("-XX:+DisableAttachMechanism")) > bytes.LastIndex(options, []byte("-XX:-DisableAttachMechanism"))
}

// innermostPID returns the PID that a process has in its own PID namespace.
func innermostPID(p procfs.Proc) int {
	status, err := p.NewStatus()
	if err != nil || len(status.NSpids) == 0 {
		return p.PID
	}
	return int(status.NSpids[len(status.NSpids)-1])
}

const commandTimeout = 4 * time.Second

// catchesSignal reports whether a process has a handler for sig, given the contents of its /proc/PID/status.
func catchesSignal(status string, sig unix.Signal) bool {
	caught, err := strconv.ParseUint(proc.StatusField(status, "SigCgt"), 16, 64)
	return err == nil && caught&(1<<(sig-1)) != 0
}

// Running reports whether the JVM is known to be alive.
func (j *JVM) Running() bool {
	alive, err := j.Alive()
	return alive && err == nil
}

// IsStopped reports whether a signal or a debugger has stopped the JVM.
func (j *JVM) IsStopped() bool {
	st, err := proc.ReadStat(j.PID)
	return err == nil && (st.State == 'T' || st.State == 't')
}

// Execute runs an attach command, such as "threaddump", with up to three arguments and returns its output. It
// gives up after 4 seconds. A nil JVM returns errors.ErrUnsupported, and one that cannot open its socket ErrNoAttach.
func (j *JVM) Execute(ctx context.Context, command ...string) (string, error) {
	if j == nil {
		return "", errors.ErrUnsupported
	}
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	path := filepath.Join(j.tmp, ".java_pid"+j.namespacePID)
	conn, err := j.files.Dial(path)
	if err != nil {
		if err := j.startAttachListener(ctx, path); err != nil {
			return "", err
		}
		if conn, err = j.files.Dial(path); err != nil {
			return "", fmt.Errorf("querying the JVM: %w", err)
		}
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	// A request consists of the protocol version, the command and exactly three arguments, each terminated by
	// NUL.
	request := strings.Join(append([]string{"1"}, command...), "\x00") + strings.Repeat("\x00", 5-len(command))
	if _, err := io.WriteString(conn, request); err != nil {
		return "", fmt.Errorf("querying the JVM: %w", err)
	}
	answer, err := io.ReadAll(io.LimitReader(conn, MaxResponseSize))
	code, text, _ := strings.Cut(string(answer), "\n")
	if err != nil && text == "" {
		return "", fmt.Errorf("the JVM did not respond: %w", errors.Join(ctx.Err(), err))
	}
	if code != "0" {
		return "", fmt.Errorf("the JVM rejected the command %s: %q", command[0], answer[:min(len(answer), 200)])
	}
	return text, nil
}

// startAttachListener makes the JVM open its attach socket by sending SIGQUIT while the attach file exists.
// The signal is sent even if the file cannot be created, because the JVM then writes a thread dump to its log
// instead. With -Xrs, the JVM has opened the socket at its start.
func (j *JVM) startAttachListener(ctx context.Context, path string) error {
	if !j.takesSignal {
		return ErrNoAttach
	}
	remove, attachErr := j.createAttachFile()
	defer remove()
	if err := j.Signal(unix.SIGQUIT); err != nil {
		return fmt.Errorf("querying the JVM: %w", err)
	}
	for {
		if _, err := j.files.Stat(path); err == nil {
			return nil
		}
		select {
		case <-ctx.Done():
		case <-time.After(10 * time.Millisecond):
		}
		if ctx.Err() != nil || !j.Running() {
			return errors.Join(errors.New("the JVM did not open its attach socket; the thread dump may be in "+
				"the log of the service"), attachErr)
		}
	}
}

// createAttachFile creates the file that asks the JVM to open its socket. remove is never nil.
func (j *JVM) createAttachFile() (remove func(), err error) {
	name := filepath.Join(j.tmp, ".attach_pid"+j.namespacePID)
	if err := j.files.Create(name); err != nil {
		return func() {}, fmt.Errorf("%w: %w", ErrNoAttach, err)
	}
	return func() { _ = j.files.Remove(name) }, nil
}
