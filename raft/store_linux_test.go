package raft

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	hraft "github.com/hashicorp/raft"
)

// Every write that a process has confirmed survives when the process is killed at an arbitrary point.
func TestKilledWriterLosesNothing(t *testing.T) { // S4
	if path := os.Getenv("HAD_RAFT_WRITER"); path != "" {
		writeForever(t, path)
		return
	}
	path := filepath.Join(t.TempDir(), StoreFile)
	if err := mustOpen(t, path, true).Close(); err != nil {
		t.Fatal(err)
	}
	for round := range 12 {
		cmd := exec.Command(os.Args[0], "-test.run=^TestKilledWriterLosesNothing$", "-test.v=false")
		cmd.Env = append(os.Environ(), "HAD_RAFT_WRITER="+path)
		out, err := cmd.StdoutPipe()
		if err != nil {
			t.Fatal(err)
		}
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		confirmed, lines := uint64(0), bufio.NewScanner(out)
		for n := 0; lines.Scan(); n++ {
			if i, err := strconv.ParseUint(lines.Text(), 10, 64); err == nil {
				confirmed = i
			}
			if n == 5+round*7 {
				time.AfterFunc(time.Duration(round*137)*time.Microsecond, func() { cmd.Process.Kill() })
			}
		}
		io.Copy(io.Discard, out)
		cmd.Wait() // The error only reports the kill.
		s := mustOpen(t, path, false)
		got := readContents(t, s)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if confirmed == 0 || got.Last < confirmed || got.Term < confirmed-1 {
			t.Fatalf("round %d: %d was confirmed, the log ends at %d, term %d", round, confirmed, got.Last, got.Term)
		}
	}
}

func writeForever(t *testing.T, path string) {
	s := mustOpen(t, path, false)
	for i := s.last.Load() + 1; ; i++ {
		if err := errors.Join(s.StoreLogs([]*hraft.Log{{Index: i, Term: i, Data: make([]byte, 300)}}),
			s.SetUint64([]byte("CurrentTerm"), i)); err != nil {
			t.Fatal(err)
		}
		if i%50 == 0 {
			if err := s.DeleteRange(1, i-20); err != nil {
				t.Fatal(err)
			}
		}
		fmt.Println(i)
	}
}

// The supervisor restarts the agent once there is space, so the message must not advise a manual start.
func TestFullDiskAdvice(t *testing.T) {
	err := (&store{path: "raft.db"}).wrapIOError("saving", syscall.ENOSPC)
	if want := "(the disk is full: free some space, and had comes back)"; !strings.HasSuffix(err.Error(), want) {
		t.Errorf("got %v, want %s", err, want)
	}
}
