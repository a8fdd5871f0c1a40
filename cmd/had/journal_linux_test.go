package main

import (
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// When journald is stopped, standard error becomes a broken pipe, and by default the next log line kills a Go
// program. Agent and supervisor would die together on all nodes that install the same systemd update.
func TestBrokenStderrDoesNotKillProcess(t *testing.T) {
	r, w, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer w.Close()
	r.Close()
	cmd := exec.Command("/proc/self/exe", "run", "--config", filepath.Join(t.TempDir(), "none.toml"))
	cmd.Stderr = w
	_ = cmd.Run()
	if code := cmd.ProcessState.ExitCode(); code != exitConfig {
		t.Errorf("it ended with %v, want exit code %d", cmd.ProcessState, exitConfig)
	}
}

type brokenPipe struct{}

func (brokenPipe) Write([]byte) (int, error) { return 0, syscall.EPIPE }

func TestLogFallsBackToSyslog(t *testing.T) {
	var syslog bytes.Buffer
	opened := 0
	j := newJournalWriter(brokenPipe{}, func() (io.Writer, error) {
		opened++
		if opened == 1 {
			return nil, syscall.ENOENT // journald is not back yet
		}
		return &syslog, nil
	})
	for _, line := range []string{"lost\n", "one\n", "two\n"} {
		if n, err := j.Write([]byte(line)); n != len(line) || err != nil {
			t.Errorf("%q: %d, %v", line, n, err) // The line would be missing from hactl support-bundle.
		}
	}
	if syslog.String() != "one\ntwo\n" || opened != 2 {
		t.Errorf("syslog, opened %d times, has %q", opened, &syslog)
	}
}

// journald can hang, for example on a failed disk. The supervisor logs before it kills exclusive services, so
// logging must not block.
func TestHungJournalDoesNotBlockLogging(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, w := io.Pipe()
		j := newJournalWriter(w, nil)
		begun := time.Now()
		for _, line := range []string{"one\n", "two\n", "three\n"} {
			_, _ = j.Write([]byte(line))
		}
		if took := time.Since(begun); took > logWriteTimeout {
			t.Errorf("three lines took %s", took)
		}
		var got bytes.Buffer
		go func() { _, _ = io.Copy(&got, r) }() // journald recovers.
		synctest.Wait()
		_, _ = j.Write([]byte("four\n"))
		w.Close()
		synctest.Wait()
		if got.String() != "one\nfour\n" {
			t.Errorf("got %q", &got)
		}
	})
}
