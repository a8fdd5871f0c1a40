package tomcat

import (
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"hacluster/internal/clock"
	"hacluster/internal/fsutil"
	"hacluster/resources"
)

// logs are the log files of one run of a Tomcat, as far as they were read.
type logs struct {
	apps
	unit string
	pid  int
	base string           // CATALINA_BASE; empty: not known
	read map[string]int64 // bytes of each file
	// moved is when there was last anything new, by the boot-time clock
	moved time.Time
	// up: this process was seen to finish its start. A later start in its log is that of another one.
	up bool
	// askAt is when the JVM may be asked again whether it is up, by the boot-time clock.
	askAt time.Time
}

// mostBytes bounds what is read of a file at once. What lies before is of no interest.
const mostBytes = 256 << 10

// look reads what is new. It reports whether there was anything, and whether it is known where the logs are.
func (l *logs) look(st resources.Status) (moves, known bool) {
	if st.PID != l.pid {
		*l = logs{unit: l.unit, pid: st.PID, read: map[string]int64{}}
	}
	if l.pid == 0 || st.Since.IsZero() {
		return false, st.Pending
	}
	if l.base == "" {
		yet := false
		if l.base, yet = baseOf(l.unit, l.pid); l.base == "" {
			return false, yet
		}
	}
	began := l.whole && !l.started
	files, _ := filepath.Glob(filepath.Join(l.base, "logs", "*.log"))
	for _, server := range []bool{false, true} { // the causes first
		for _, file := range files {
			if strings.HasPrefix(filepath.Base(file), "catalina.") == server {
				moves = l.follow(file, server, st) || moves
			}
		}
	}
	// Early on, the end of a start may be that of the former run.
	l.up = l.up || l.started && (began || clock.Now().Sub(st.Since) > mute)
	l.started = l.started || l.up
	if moves {
		l.moved = clock.Now()
	}
	return moves, true
}

// starts reports whether the web applications are being deployed, whoever has started the Tomcat. pending is how long
// it may log nothing meanwhile.
func (l *logs) starts(st resources.Status, pending time.Duration) bool {
	now := clock.Now()
	return l.whole && !l.started && now.Sub(l.moved) < pending && now.Sub(st.Since) < pending*resources.ProgressFactor
}

// confirm asks the JVM whether a start still goes on, when the log is silent or the start is long. The log breaks off
// on a full disk. And the start in it may be that of another Tomcat, if the agent or this driver is new.
func (l *logs) confirm(st resources.Status, isUp func() (bool, error)) {
	now := clock.Now()
	if now.Before(l.askAt) || now.Sub(l.moved) < quiet && now.Sub(st.Since) <= mute {
		return
	}
	up, err := isUp()
	l.up, l.started, l.askAt = up, up, now.Add(2*quiet)
	if err != nil { // the log counts
		l.askAt = now.Add(mute)
	}
}

// follow reads what was added to a file.
func (l *logs) follow(file string, server bool, st resources.Status) (moves bool) {
	info, err := os.Stat(file)
	if err != nil {
		return false
	}
	at, seen := l.read[file]
	if age := clock.Now().Sub(st.Since); !seen && time.Since(info.ModTime()) > age { // of an earlier run
		at = info.Size()
	}
	if info.Size() < at { // emptied
		at = 0
	}
	l.read[file] = at
	if info.Size() == at {
		return false
	}
	f, err := fsutil.OpenRegular(file) // the Tomcat may have put anything there meanwhile
	if err != nil {
		return false
	}
	defer f.Close()
	if skipped := info.Size() - mostBytes; at < skipped {
		at, l.whole = skipped, false
	}
	text, _ := io.ReadAll(io.NewSectionReader(f, at, info.Size()-at))
	end := strings.LastIndexByte(string(text), '\n') + 1 // the rest of the last line comes later
	l.read[file] = at + int64(end)
	for line := range strings.Lines(string(text[:end])) {
		line = strings.TrimRight(line, "\r\n")
		if server {
			l.apps.read(line)
		} else if strings.HasPrefix(filepath.Base(file), "localhost.") {
			l.readCauses(line)
		}
	}
	return end > 0
}

// doing says what a Tomcat that starts is doing.
func (l *logs) doing() string {
	switch n := len(l.deploying); {
	case n == 1:
		return "deploying " + l.deploying[0]
	case n > 1:
		return fmt.Sprintf("deploying %s and %d more", l.deploying[0], n-1)
	}
	return "starting"
}
