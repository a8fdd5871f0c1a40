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

// errorOutput is where this process writes its log. By default a Go program is killed when its standard error is a
// broken pipe (os/signal), as it is after journald was stopped: agent and supervisor would end together.
func errorOutput() io.Writer {
	signal.Notify(make(chan os.Signal, 1), syscall.SIGPIPE) // signal.Ignore would hold for the programs of had, too
	return newJournalWriter(os.Stderr, func() (io.Writer, error) {
		return syslog.New(syslog.LOG_DAEMON|syslog.LOG_NOTICE, "had")
	})
}

// logWriteTimeout is how long a line of the log may delay whoever writes it.
const logWriteTimeout = 100 * time.Millisecond

// journalWriter writes to the standard error, and to syslog when nobody reads that any more. While a hung journald lets one
// line wait, the others are dropped: the end of a lease must not wait for them. It reports no error, as other copies of
// the log do not depend on it.
type journalWriter struct {
	stderr     io.Writer
	openSyslog func() (io.Writer, error) // syslog; tried with each line, because journald may be away for a while

	writeLock chan struct{} // full while a line is being written
	blocked   atomic.Bool   // that line has taken too long
	syslog    io.Writer     // only who has the turn uses it
}

func newJournalWriter(to io.Writer, open func() (io.Writer, error)) *journalWriter {
	return &journalWriter{stderr: to, openSyslog: open, writeLock: make(chan struct{}, 1)}
}

// Write implements io.Writer.
func (j *journalWriter) Write(line []byte) (int, error) {
	timeout := time.NewTimer(logWriteTimeout)
	defer timeout.Stop()
	select {
	case j.writeLock <- struct{}{}:
	default:
		if j.blocked.Load() {
			return len(line), nil
		}
		select {
		case j.writeLock <- struct{}{}:
		case <-timeout.C:
			return len(line), nil
		}
	}
	j.blocked.Store(false)
	written, text := make(chan struct{}), bytes.Clone(line)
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
