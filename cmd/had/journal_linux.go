package main

import (
	"bytes"
	"errors"
	"io"
	"log/syslog"
	"os"
	"os/signal"
	"sync/atomic"
	"syscall"
	"time"
)

// errorOutput returns the destination of this process's log. It also handles SIGPIPE. Standard error becomes
// a broken pipe when journald is stopped, and by default that would kill both agent and supervisor (see
// os/signal).
func errorOutput() io.Writer {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // Child processes would inherit signal.Ignore.
	return newJournalWriter(os.Stderr, func() (io.Writer, error) {
		return syslog.New(syslog.LOG_DAEMON|syslog.LOG_NOTICE, "had")
	})
}

// logWriteTimeout is how long writing one log line may block the caller.
const logWriteTimeout = 100 * time.Millisecond

// journalWriter writes to standard error, and falls back to syslog if that is a broken pipe. While one line
// is blocked by a hung journald, it drops further lines, because logging must not delay the enforcement of a
// lease. It never returns an error, so that an io.MultiWriter continues with its other writers.
type journalWriter struct {
	stderr     io.Writer
	openSyslog func() (io.Writer, error) // retried for each line until it succeeds

	writeLock chan struct{} // holds a value while a line is being written
	blocked   atomic.Bool   // whether the current write has timed out
	syslog    io.Writer     // guarded by writeLock
}

func newJournalWriter(out io.Writer, open func() (io.Writer, error)) *journalWriter {
	return &journalWriter{stderr: out, openSyslog: open, writeLock: make(chan struct{}, 1)}
}

// Write implements io.Writer.
func (j *journalWriter) Write(line []byte) (int, error) {
	timeout := time.NewTimer(logWriteTimeout)
	defer timeout.Stop()
	if locked := j.lock(timeout.C); !locked {
		return len(line), nil
	}
	j.blocked.Store(false)
	written := make(chan struct{})
	text := bytes.Clone(line) // The write may outlast this call.
	go func() {
		j.writeWithFallback(text)
		<-j.writeLock
		close(written)
	}()
	select {
	case <-written:
	case <-timeout.C:
		j.blocked.Store(true)
	}
	return len(line), nil
}

// lock acquires writeLock. It gives up at the timeout, or immediately if the current write is known to be blocked.
func (j *journalWriter) lock(timeout <-chan time.Time) bool {
	select {
	case j.writeLock <- struct{}{}:
		return true
	default:
	}
	if j.blocked.Load() {
		return false
	}
	select {
	case j.writeLock <- struct{}{}:
		return true
	case <-timeout:
		return false
	}
}

func (j *journalWriter) writeWithFallback(line []byte) {
	if _, err := j.stderr.Write(line); !errors.Is(err, syscall.EPIPE) {
		return
	}
	if j.syslog == nil {
		if s, err := j.openSyslog(); err == nil {
			j.syslog = s
		}
	}
	if j.syslog != nil {
		_, _ = j.syslog.Write(line)
	}
}
