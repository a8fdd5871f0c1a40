package tomcatlint

import (
	"fmt"
	"io"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/servicefs"
	"hacluster/internal/base/timefmt"
)

// AdviseOnStop returns advice on how the service manager stops Tomcat, or "". isProblem means that sessions are at risk.
func (t Tomcat) AdviseOnStop() (advice string, isProblem bool) {
	if t.UnawaitedStop == "" {
		return t.Stops.Advise()
	}
	return fmt.Sprintf("the stop command does not wait for Tomcat, so systemd can end Tomcat before it has saved its sessions. "+
		"On every member, replace the line `ExecStop=%s` of the unit with `SuccessExitStatus=143`, and run `systemctl daemon-reload`",
		t.UnawaitedStop), true
}

// On Windows, Tomcat runs in procrun, the service wrapper of Apache Commons Daemon. After Tomcat has stopped, procrun waits
// for the threads that applications have left behind. Since version 1.5, its StopTimeout shortens that wait. It also limits
// the stop itself, during which Tomcat saves the sessions. A value is therefore advised only on the basis of measured stops.

// procrunThreadWait is how long procrun waits for leftover threads by default.
const procrunThreadWait = time.Minute

// Stops describes how a Tomcat under procrun stops, according to its settings and its recent logs.
type Stops struct {
	Service string        `json:"service"`
	Timeout time.Duration `json:"timeout,omitempty"` // StopTimeout, or 0 if it is not set.
	Longest time.Duration `json:"longest,omitempty"` // It excludes the wait for threads, and is 0 if no stop has finished.

	// These fields describe the latest stop.
	LeftThreads  bool `json:"left_threads,omitempty"`
	IsUnfinished bool `json:"unfinished,omitempty"` // The process ended before the applications had stopped.
}

// safeTimeout leaves room for more sessions than at the measured stops, and for a snapshot during the stop.
func (s Stops) safeTimeout() time.Duration {
	const step = 5 * time.Second
	return (3*s.Longest + snapshotPause).Truncate(step) + 2*step
}

// Advise returns advice about StopTimeout, or "". isProblem means that the current value puts sessions at risk.
func (s Stops) Advise() (advice string, isProblem bool) {
	set := func(timeout time.Duration) string {
		return fmt.Sprintf("run Tomcat's service program, such as bin\\tomcat10.exe, with `\"//US//%s\" --StopTimeout %.0f` on every "+
			"member. The value applies after the next start of Tomcat", s.Service, timeout.Seconds())
	}
	const risk = "A stop that exceeds StopTimeout can lose the sessions"
	safe, longest := s.safeTimeout(), timefmt.Duration(s.Longest)
	isShortened := s.Timeout > 0 && s.Timeout < procrunThreadWait

	switch {
	case s.IsUnfinished && isShortened: // The time that this stop needed is unknown.
		return fmt.Sprintf("the latest stop in Tomcat's log did not finish, and StopTimeout is only %s. %s. To allow more time, %s",
			timefmt.Setting(s.Timeout), risk, set(max(safe, 2*procrunThreadWait))), true
	case s.Timeout > 0 && s.Timeout < s.Longest*3/2:
		return fmt.Sprintf("the longest stop in Tomcat's log took %s, and StopTimeout is only %s. %s. To allow more time, %s",
			longest, timefmt.Setting(s.Timeout), risk, set(safe)), true
	case s.Timeout > 0, s.IsUnfinished, !s.LeftThreads, safe >= procrunThreadWait:
		return "", false
	}

	// This is not a problem, because Tomcat also logs daemon threads, which delay nothing.
	return fmt.Sprintf("an application left a thread running at the latest stop, which can delay each stop and switchover by a minute. "+
		"Without that delay, the longest stop in Tomcat's log took %s. StopTimeout shortens the delay only with procrun 1.5 or later. "+
		"If logs\\commons-daemon.*.log shows such a version, %s. %s, so use a higher value "+
		"if a stop with many users takes longer", longest, set(safe), risk), false
}

// These constants limit what is read, because the service controls its logs. Tomcat starts a new file each day.
const (
	maxStopLogs     = 90
	maxStopLogBytes = 16 << 20 // of all files together
	maxStopTime     = time.Hour
)

// readRecentLog returns the end of Tomcat's log without gaps, because a gap could join the lines of different stops.
func readRecentLog(files servicefs.FS, base string, maxBytes int64) string {
	dir := filepath.Join(base, "logs")
	entries, _ := files.ReadDir(dir) // Without logs, there is no advice.
	var names []string
	for _, e := range entries {
		if isLog, _ := filepath.Match("catalina.*log", e.Name()); isLog {
			names = append(names, e.Name())
		}
	}
	slices.Sort(names)

	var parts []string
	left := maxBytes
	for _, name := range slices.Backward(names) {
		part, err := readTail(files, filepath.Join(dir, name), left)
		if err != nil || left == 0 || len(parts) == maxStopLogs {
			break
		}
		parts, left = append(parts, string(part)), left-int64(len(part))
	}
	slices.Reverse(parts)
	return strings.Join(parts, "\n")
}

func readTail(files servicefs.FS, name string, limit int64) ([]byte, error) {
	f, err := files.Open(name)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	return io.ReadAll(io.NewSectionReader(f, max(0, info.Size()-limit), limit))
}

// stopLinePattern matches the time and the method in a line of OneLineFormatter. Unlike the text, they are not localized.
var stopLinePattern = regexp.MustCompile(
	`^(\S+ \S+) .*?\] org\.apache\.(?:coyote\.AbstractProtocol|catalina\.loader\.WebappClassLoaderBase)\.(\w+) `)

// measure adds what a log shows. Tomcat pauses its connectors, stops the applications, and then stops the connectors.
func (s *Stops) measure(log string) {
	var began time.Time // It is zero outside a stop.
	for line := range strings.Lines(log) {
		if !strings.Contains(line, ".AbstractProtocol.") && !strings.Contains(line, ".clearReferencesThreads ") {
			continue // This is much faster than the pattern.
		}
		m := stopLinePattern.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		at, err := time.ParseInLocation("02-Jan-2006 15:04:05.000", m[1], time.Local)
		if err != nil {
			continue
		}

		switch method := m[2]; {
		case method == "pause":
			if began.IsZero() {
				began, s.LeftThreads = at, false
			}
			s.IsUnfinished = true
		case began.IsZero():
		case method == "init":
			began = time.Time{}
		case method == "resume": // An administrator had only paused a connector.
			began, s.IsUnfinished = time.Time{}, false
		case method == "clearReferencesThreads":
			s.LeftThreads = true
		case method == "stop", method == "destroy":
			s.Longest, s.IsUnfinished = max(s.Longest, min(at.Sub(began), maxStopTime), time.Millisecond), false
		}
	}
}
