package fsutil

import (
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"time"
)

// A service can replace its file with a named pipe that has no writer.
func TestOpenRegularRejectsPipe(t *testing.T) {
	name := filepath.Join(t.TempDir(), "server.xml")
	if err := syscall.Mkfifo(name, 0o644); err != nil {
		t.Fatal(err)
	}
	opened := make(chan error, 1)
	go func() {
		_, err := OpenRegular(name)
		opened <- err
	}()
	select {
	case err := <-opened:
		if err == nil {
			t.Error("it was opened")
		}
	case <-time.After(10 * time.Second):
		t.Error("it waits for somebody who writes")
	}
	if err := os.WriteFile(name+".new", []byte("x"), 0o600); err != nil {
		t.Fatal(err)
	}
	if f, err := OpenRegular(name + ".new"); err != nil {
		t.Error(err)
	} else {
		f.Close()
	}
}
