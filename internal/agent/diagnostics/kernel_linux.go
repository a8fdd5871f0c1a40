package diagnostics

import (
	"context"
	"fmt"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strconv"
	"strings"

	"github.com/prometheus/procfs"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/servicefs"
	"hacluster/resources"
	"hacluster/resources/driver"
)

const hasThreadDumps = true

// addKernelSections adds sections about the machine, the processes and their connections, and returns the
// facts that may explain a hang. pids must not be empty.
func (c *collection) addKernelSections(pids []int) (facts processFacts) {
	c.addSection("machine", describeMachine(&facts))
	text, own := describeProcesses(pids, &facts)
	c.addSection("processes", text)
	all := readSockets(filepath.Join("/proc", strconv.Itoa(pids[0])))
	c.addSection("connections", describeConnections(all, func(inode string) bool { return own["socket:["+inode+"]"] }))
	return facts
}

// listConnections describes the TCP connections of the processes. pids must not be empty.
func listConnections(pids []int) (c connections) {
	files := map[string]bool{}
	for _, pid := range pids {
		for _, target := range proc.OpenFiles(pid) {
			files[target] = true
		}
	}
	own := func(inode string) bool { return files["socket:["+inode+"]"] }

	all := readSockets(filepath.Join("/proc", strconv.Itoa(pids[0])))
	listeners := slices.DeleteFunc(slices.Clone(all), func(s socket) bool { return s.state != listening || !own(s.inode) })
	c.isUnread = map[string]bool{}
	for _, s := range all {
		switch {
		case s.state == listening:
		case slices.ContainsFunc(listeners, s.isAcceptedBy):
			c.isUnread[s.local.String()+" "+s.remote.String()] = s.backlog > 0
		case own(s.inode):
			c.peers = append(c.peers, s.remote)
			c.isConnected = c.isConnected || s.state == established
		}
	}
	return c
}

// sumWritePositions returns reconcile.ThreadsInspected.BytesWritten. It reads only /proc, so a silent file server does not block it.
func sumWritePositions(pids []int) (sum int64) {
	for _, pid := range pids {
		p, err := procfs.NewProc(pid)
		if err != nil {
			continue
		}
		files, _ := p.FileDescriptorsInfo()
		for _, f := range files {
			flags, _ := strconv.ParseInt(f.Flags, 8, 64)
			position, _ := strconv.ParseInt(f.Pos, 10, 48) // The service can seek anywhere, and the sum must not overflow.
			if flags&int64(os.O_WRONLY|os.O_RDWR) != 0 {
				sum += position
			}
		}
	}
	return sum
}

// describeMachine describes the load of the machine, and records the usage of the conntrack table in facts.
func describeMachine(facts *processFacts) string {
	var b strings.Builder
	read := func(name string, lines int) {
		text, _ := os.ReadFile(name)
		for i, line := range strings.SplitAfter(string(text), "\n") {
			if i < lines && line != "" {
				fmt.Fprintf(&b, "%s: %s\n", filepath.Base(name), strings.TrimSpace(line))
			}
		}
	}
	fmt.Fprintf(&b, "processors: %d\n", runtime.NumCPU())
	read("/proc/loadavg", 1)
	read("/proc/meminfo", 3)
	for _, what := range []string{"cpu", "memory", "io"} { // pressure stall information
		read("/proc/pressure/"+what, 2)
	}
	number := func(name string) int {
		read(name, 1)
		text, _ := os.ReadFile(name)
		n, _ := strconv.Atoi(strings.TrimSpace(string(text)))
		return n
	}
	facts.conntrackCount = number("/proc/sys/net/netfilter/nf_conntrack_count")
	facts.conntrackMax = number("/proc/sys/net/netfilter/nf_conntrack_max")
	return b.String()
}

// describeProcesses describes each process. It records in facts the state of the first process and the
// highest usage of an open file limit. own is the set of the processes' open files, as named by the links in
// /proc/PID/fd.
func describeProcesses(pids []int, facts *processFacts) (text string, own map[string]bool) {
	var b strings.Builder
	own = map[string]bool{}
	for i, pid := range pids {
		dir := filepath.Join("/proc", strconv.Itoa(pid))
		status, _ := os.ReadFile(dir + "/status")
		open := proc.OpenFiles(pid)
		for _, target := range open {
			own[target] = true
		}
		limit := openFileLimit(pid)
		// Keep the process that is closest to its limit.
		if facts.openFileLimit == 0 || len(open)*facts.openFileLimit > facts.openFiles*limit {
			facts.openFiles, facts.openFileLimit = len(open), limit
		}
		if st, err := proc.ReadStat(pid); i == 0 && err == nil {
			facts.state = st.State
		}
		field := func(name string) string { return proc.StatusField(string(status), name) }
		fmt.Fprintf(&b, "process %d (%s): state %s; threads %s; memory %s; swapped out %s; open files %d of %d\n", pid,
			field("Name"), field("State"), field("Threads"), field("VmRSS"), field("VmSwap"), len(open), limit)
	}
	return b.String(), own
}

// openFileLimit returns the soft limit on open files of a process, or 0 if it is unknown or unlimited.
func openFileLimit(pid int) int {
	p, err := procfs.NewProc(pid)
	if err != nil {
		return 0
	}
	limits, err := p.Limits()
	if err != nil || limits.OpenFiles > math.MaxInt32 {
		return 0
	}
	return int(limits.OpenFiles)
}

// serviceProcesses returns the process main, followed by its descendants. For a script without a main
// process, it returns the processes that the start command created.
func serviceProcesses(ctx context.Context, s resources.Spec, main int) (pids []int) {
	if main == 0 {
		if s.Kind == resources.KindScript {
			pids, _ = driver.Processes(ctx, s) // It cannot fail for a script.
		}
		return pids
	}
	pids = []int{main}
	all, _ := proc.List()
	for i := 0; i < len(pids); i++ { // The loop appends to pids.
		for _, p := range all {
			if p.Parent == pids[i] && !slices.Contains(pids, p.PID) {
				pids = append(pids, p.PID)
			}
		}
	}
	return pids
}

// unitLog returns the last lines of a unit's journal, with timestamps.
func unitLog(ctx context.Context, unit string, lines int) string {
	return proc.Output(ctx, maxSectionBytes, "journalctl", "--quiet", "--no-pager", "--output=short-iso",
		fmt.Sprint("--lines=", lines), "--unit="+unit)
}

const maxLogFiles = 6

// openLogs opens the log files to which the processes write, most recently modified first. It skips access
// logs, which contain client data and nothing about requests that hang. user is the configured user of the service.
func openLogs(pids []int, user string) (all logFiles) {
	for _, pid := range pids {
		dir := filepath.Join("/proc", strconv.Itoa(pid), "fd")
		open, _ := os.ReadDir(dir)
		for _, e := range open {
			fd := filepath.Join(dir, e.Name())
			name, isLog := writableLogName(fd)
			if !isLog || slices.ContainsFunc(all, func(l logFile) bool { return l.name == name }) {
				continue
			}
			if log, err := openLog(pid, user, name); err == nil {
				all = append(all, log)
			}
		}
	}
	slices.SortFunc(all, func(a, b logFile) int { return b.changed.Compare(a.changed) })
	all[min(maxLogFiles, len(all)):].close()
	return all[:min(maxLogFiles, len(all))]
}

// openLog opens a log by its name and with the permissions of the process. The process could make its descriptor refer
// to any file at any time (O_PATH), so the link in /proc/PID/fd must not be opened.
func openLog(pid int, user, name string) (logFile, error) {
	files, err := servicefs.ForProcess(pid, user)
	if err != nil {
		return logFile{}, err
	}
	info, err := files.Stat(name)
	if err != nil {
		return logFile{}, err
	}
	f, err := files.Open(name)
	return logFile{name: name, file: f, changed: info.ModTime()}, err
}

// openLatestLog opens the log that has changed last in the directory of a service that has exited. The service can put a
// link there, so the file is opened as its user, and never as root.
func openLatestLog(dir, user string) logFiles {
	files := servicefs.ForUser(servicefs.User{Name: user})
	if files.UID() == 0 {
		return nil
	}
	entries, _ := files.ReadDir(dir)
	entries = slices.DeleteFunc(entries, func(e fs.FileInfo) bool { return !isMessageLog(e.Name()) || e.Size() == 0 })
	if len(entries) == 0 {
		return nil
	}

	latest := slices.MaxFunc(entries, func(a, b fs.FileInfo) int { return a.ModTime().Compare(b.ModTime()) })
	name := filepath.Join(dir, latest.Name())
	f, err := files.Open(name)
	if err != nil {
		return nil
	}
	return logFiles{{name: name, file: f, changed: latest.ModTime()}}
}

// writableLogName returns the target of a link in /proc/PID/fd, and whether it is open for writing and looks like a log
// other than an access log.
func writableLogName(fd string) (name string, ok bool) {
	name, err := os.Readlink(fd)
	if err != nil {
		return "", false
	}
	link, err := os.Lstat(fd)
	if err != nil {
		return "", false
	}
	writable := link.Mode()&0o200 != 0 // The permissions of the link reflect the open mode.
	return name, writable && strings.Contains(name, "log") && !strings.Contains(name, "access")
}
