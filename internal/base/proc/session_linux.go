package proc

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/clock"
)

// sessionDir is where systemd-logind keeps the state that sd-login(3) reads. Unlike D-Bus, reading it cannot block a
// kill. A file in an unknown format is ignored.
const sessionDir = "/run/systemd/sessions"

// userSwitchers are the PAM services of the commands that run a program as another user.
var userSwitchers = []string{"su", "su-l", "runuser", "runuser-l", "sudo", "sudo-i"}

// Session is a login session of systemd-logind.
type Session struct {
	Scope   string    // its unit, such as session-c1.scope
	Service string    // the PAM service that opened it
	Leader  int       // the process that opened it, which may have exited
	Opened  time.Time // by the boot-time clock
	uid     int
}

// SuSessions lists the sessions that su, runuser or sudo opened at or after since. These commands open a session only
// when their caller is in none, so the list never contains the login of an administrator.
func SuSessions(since time.Time) []Session {
	entries, _ := os.ReadDir(sessionDir) // Without logind there are no sessions.
	var sessions []Session
	for _, e := range entries {
		if !e.Type().IsRegular() { // Each session also has a FIFO.
			continue
		}
		text, _ := os.ReadFile(filepath.Join(sessionDir, e.Name())) // The session may have been closed.
		s, ok := parseSession(string(text))
		if ok && slices.Contains(userSwitchers, s.Service) && !s.Opened.Before(since) {
			sessions = append(sessions, s)
		}
	}
	return sessions
}

func parseSession(text string) (Session, bool) {
	values := map[string]string{}
	for line := range strings.Lines(text) {
		key, value, _ := strings.Cut(strings.TrimSpace(line), "=")
		values[key] = value
	}
	s := Session{Scope: values["SCOPE"], Service: values["SERVICE"]}
	s.Leader, _ = strconv.Atoi(values["LEADER"])
	s.uid, _ = strconv.Atoi(values["UID"])
	micros, err := strconv.ParseInt(values["MONOTONIC"], 10, 64)
	s.Opened = clock.FromBoot(time.Duration(micros)*time.Microsecond + clock.TotalSuspended())
	isScope, _ := filepath.Match("session-*.scope", s.Scope)
	return s, err == nil && isScope
}

// Processes lists the processes of the session.
func (s Session) Processes() ([]ID, error) {
	for _, mount := range ServiceMounts {
		dir := filepath.Join(mount, SystemdCgroup(), slicePath(fmt.Sprintf("user-%d.slice", s.uid)), s.Scope)
		if procs, err := CgroupProcesses(dir); err != nil || len(procs) > 0 {
			return procs, err
		}
	}
	return nil, nil
}
