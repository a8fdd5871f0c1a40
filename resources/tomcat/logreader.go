package tomcat

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/servicefs"
	"hacluster/internal/core/incident"
	"hacluster/resources"
)

// logReader incrementally reads the log files of one run of Tomcat. Its times are by the boot-time clock.
type logReader struct {
	parser  logParser
	unit    string
	secrets map[string]string // those of the probes, which an exception may quote
	pid     int
	base    string // CATALINA_BASE, or empty if it is unknown
	files   servicefs.FS
	offsets map[string]int64 // number of bytes consumed, by file
	// isFirstRead is set during the first pass, whose files may begin with earlier runs.
	isFirstRead bool
	// backlogLeft is the part of maxBacklogSize that the current pass has not used.
	backlogLeft int64
	// lastActivity is when a new line was last read.
	lastActivity time.Time
	// startupConfirmed is set once this process has completed its startup. Any later startup in the log
	// belongs to another Tomcat that shares the directory.
	startupConfirmed bool
	// failedConnectors are those of this process's own startup.
	failedConnectors []connectorFailure
	// nextJVMQuery is the earliest time at which the JVM may be queried again.
	nextJVMQuery time.Time
	// atLastStop holds the failure of the previous run to save its sessions.
	atLastStop sessionErrors
	// exception is the latest one that this run has logged.
	exception resources.LoggedException
}

const (
	// maxReadSize is how many bytes at the end of a file are parsed in full.
	maxReadSize = 256 << 10
	// maxBacklogSize is how many bytes before those are searched for Tomcat's own messages, in all server logs together. It
	// covers an application that logs 10 MB per second. Older content is skipped.
	maxBacklogSize = 128 << 20
)

// poll reads new lines from the logs of the process in st, and reports whether there were any. usable is
// false if the logs cannot be located or listed, so that waiting for them is pointless.
func (l *logReader) poll(st resources.Status) (newLines, usable bool) {
	if st.PID != l.pid {
		*l = logReader{unit: l.unit, secrets: l.secrets, pid: st.PID, offsets: map[string]int64{}, atLastStop: l.atLastStop}
	}
	if l.pid == 0 || st.Since.IsZero() {
		return false, st.Pending
	}
	if l.base == "" {
		var retry bool
		l.base, l.files, retry = findCatalinaBase(l.unit, st)
		if l.base == "" {
			return false, retry
		}
	}
	wasStarting := l.parser.sawBeginning && !l.parser.startupComplete
	dir := filepath.Join(l.base, "logs")
	entries, err := l.files.ReadDir(dir)
	if errors.Is(err, servicefs.ErrExited) { // A wrapper may start another JVM.
		l.base = ""
		return false, true
	}
	logsElsewhere := servicefs.IsMissing(err) || errors.Is(err, fs.ErrPermission) // The JVM can still be queried.
	if err != nil && !logsElsewhere {
		return false, l.parser.sawStartup
	}
	l.isFirstRead = len(l.offsets) == 0
	if err == nil {
		newLines = l.readLogs(dir, entries, st)
	}
	if l.isFirstRead {
		l.parser.redeployments.forgetPast()
	}
	if l.isFirstRead && clock.Now().Sub(st.Since) > sessionErrorShownFor { // The age of these errors is unknown.
		l.parser.sessions = sessionErrors{}
	}
	l.parser.sessions.update(clock.Now())
	if exception := l.parser.takeException(l.secrets); exception != "" && !l.isFirstRead { // A file may begin with an earlier run.
		l.exception = resources.LoggedException{Text: exception, At: clock.Now()}
	}
	if !l.startupConfirmed {
		l.failedConnectors = slices.Clone(l.parser.failedConnectors)
	}
	// Shortly after the start, a completed startup in the log may be that of the previous run.
	belongsToThisRun := wasStarting || clock.Now().Sub(st.Since) > firstLogTimeout
	if l.parser.startupComplete && belongsToThisRun {
		l.startupConfirmed = true
	}
	l.parser.startupComplete = l.parser.startupComplete || l.startupConfirmed
	if newLines {
		l.lastActivity = clock.Now()
	}
	return newLines, true
}

// readLogs reads the new lines of the log files among the entries of a directory, and reports whether there were any. It
// forgets all other files, because the service can invent new names forever.
func (l *logReader) readLogs(dir string, entries []fs.FileInfo, st resources.Status) (newLines bool) {
	var otherLogs, appLogs, serverLogs []fs.FileInfo
	for _, e := range entries {
		switch {
		case filepath.Ext(e.Name()) != ".log":
		case isServerLog(e.Name()):
			serverLogs = append(serverLogs, e)
		case isAppLog(e.Name()):
			appLogs = append(appLogs, e)
		default:
			otherLogs = append(otherLogs, e)
		}
	}

	// The server logs come last, because the application logs contain the causes of their failures.
	isRead := map[string]bool{}
	l.backlogLeft = maxBacklogSize
	for _, e := range slices.Concat(newestLogs(otherLogs), newestLogs(appLogs), newestLogs(serverLogs)) {
		file := filepath.Join(dir, e.Name())
		grew := l.readNewLines(file, e, st)
		newLines, isRead[file] = newLines || grew, true
	}
	maps.DeleteFunc(l.offsets, func(file string, _ int64) bool { return !isRead[file] })
	return newLines
}

// maxLogsPerKind exceeds the 90 daily files that Tomcat keeps by default.
const maxLogsPerKind = 100

// newestLogs reduces a list that is sorted by name to the maxLogsPerKind files that have changed last.
func newestLogs(logs []fs.FileInfo) []fs.FileInfo {
	if len(logs) <= maxLogsPerKind {
		return logs
	}
	slices.SortFunc(logs, func(a, b fs.FileInfo) int { return b.ModTime().Compare(a.ModTime()) })
	logs = logs[:maxLogsPerKind]
	slices.SortFunc(logs, func(a, b fs.FileInfo) int { return strings.Compare(a.Name(), b.Name()) })
	return logs
}

// finish reads what a Tomcat that has exited has logged during its stop.
func (l *logReader) finish(st resources.Status) {
	if l.base == "" {
		return
	}

	if files, isReadable := filesAfterExit(l.files, st); isReadable {
		l.files = files

		// Tomcat creates a log file with its first message, which may be from the stop.
		dir := filepath.Join(l.base, "logs")
		entries, _ := l.files.ReadDir(dir)
		l.isFirstRead = false
		l.readLogs(dir, entries, st)
	}

	l.atLastStop = sessionErrors{save: l.parser.sessions.save}
	l.atLastStop.update(clock.Now())
	l.base, l.parser.sessions = "", sessionErrors{}
}

// sessionConditions returns the recent session errors of this run and of the previous stop.
func (l *logReader) sessionConditions(now time.Time) []incident.Condition {
	l.atLastStop.update(now)
	recent := l.parser.sessions
	recent.update(now)
	if recent.save.why == "" {
		recent.save = l.atLastStop.save
	}
	return recent.conditions()
}

// isStarting reports whether web applications are still being deployed, even after a manual start.
// idleLimit is how long the logs may be idle meanwhile, and totalLimit how long the whole start may take.
func (l *logReader) isStarting(st resources.Status, idleLimit, totalLimit time.Duration) bool {
	now := clock.Now()
	inProgress := l.parser.sawBeginning && !l.parser.startupComplete
	timedOut := now.Sub(l.lastActivity) >= idleLimit || now.Sub(st.Since) >= totalLimit
	return inProgress && !timedOut
}

// confirmWithJVM checks with the JVM whether the startup has completed, if the log is idle or the startup
// takes long. The log can mislead: it stops when the disk is full, and a new driver cannot determine which Tomcat
// wrote it.
func (l *logReader) confirmWithJVM(st resources.Status, isStartupComplete func() (bool, error)) {
	now := clock.Now()
	logIsPlausible := now.Sub(l.lastActivity) < logIdleDelay && now.Sub(st.Since) <= firstLogTimeout
	if logIsPlausible || now.Before(l.nextJVMQuery) {
		return
	}
	complete, err := isStartupComplete()
	l.startupConfirmed = complete
	l.parser.startupComplete = complete
	l.nextJVMQuery = now.Add(2 * logIdleDelay)
	if err != nil { // Rely on the log for a while.
		l.nextJVMQuery = now.Add(firstLogTimeout)
	}
}

// readNewLines parses the lines that were appended to a file, and reports whether there were any.
// info is the directory entry of the file.
func (l *logReader) readNewLines(file string, info fs.FileInfo, st resources.Status) (newLines bool) {
	if info.Mode()&fs.ModeSymlink != 0 {
		target, err := l.files.Stat(file)
		if err != nil {
			return false
		}
		info = target
	}
	offset, seen := l.offsets[file]
	fromEarlierRun := time.Since(info.ModTime()) > clock.Now().Sub(st.Since)
	if !seen && fromEarlierRun {
		offset = info.Size()
	}
	if info.Size() < offset { // The file was truncated.
		offset = 0
	}
	l.offsets[file] = offset
	if info.Size() == offset {
		return false
	}
	f, err := l.files.Open(file)
	if err != nil {
		return false
	}
	defer f.Close()
	if tail := info.Size() - maxReadSize; offset < tail {
		start := tail
		if isServerLog(file) && !l.isFirstRead {
			start = max(offset, tail-l.backlogLeft)
			l.backlogLeft -= tail - start
		}
		if start > offset {
			l.parser.sawBeginning = false
		}
		offset = start + l.parser.parseBacklog(io.NewSectionReader(f, start, tail-start))
	}
	text, _ := io.ReadAll(io.NewSectionReader(f, offset, info.Size()-offset))
	end := strings.LastIndexByte(string(text), '\n') + 1 // An incomplete last line is read again later.
	l.offsets[file] = offset + int64(end)
	for line := range strings.Lines(string(text[:end])) {
		line = strings.TrimRight(line, "\r\n")
		if isServerLog(file) {
			l.parser.parseServerLine(line)
		} else if isAppLog(file) {
			l.parser.parseAppLine(line)
		}
	}
	return end > 0
}

// activity describes the current step of the startup.
func (l *logReader) activity() string {
	switch n := len(l.parser.deploying); {
	case n == 1:
		return "deploying " + l.parser.deploying[0]
	case n > 1:
		return fmt.Sprintf("deploying %s and %d more", l.parser.deploying[0], n-1)
	}
	return "starting"
}

func isAppLog(file string) bool { return strings.HasPrefix(filepath.Base(file), "localhost.") }

func isServerLog(file string) bool { return strings.HasPrefix(filepath.Base(file), "catalina.") }
