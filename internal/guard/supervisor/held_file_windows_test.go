package supervisor

import (
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/windows"

	"hacluster/resources"
)

// S2: another program may have the held file open exclusively. A starting supervisor waits for the file. The
// agent does not, because its lease would expire meanwhile. It writes the file with the next deadline.
func TestHeldFileToleratesSharingViolation(t *testing.T) {
	const bootID = "0123456789abcdef"
	path := filepath.Join(t.TempDir(), "held")
	w := heldWriter{path: path, bootID: bootID}
	w.setKillList([]resources.Spec{{Group: "g", Name: "a"}})
	busy := func() {
		name, err := windows.UTF16PtrFromString(path)
		if err != nil {
			t.Fatal(err)
		}
		w.file.Close()
		w.file = nil
		h, err := windows.CreateFile(name, windows.GENERIC_READ, 0, nil, windows.OPEN_EXISTING, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		time.AfterFunc(500*time.Millisecond, func() { windows.CloseHandle(h) })
	}
	busy()
	if h, err := readHeld(path, bootID); err != nil || len(h.Kill) != 1 {
		t.Errorf("on file: %+v, %v", h, err)
	}
	w.setDeadline(1000)
	busy()
	began := time.Now()
	w.setKillList([]resources.Spec{{Group: "g", Name: "a"}, {Group: "g", Name: "b"}})
	if took := time.Since(began); took > 400*time.Millisecond {
		t.Errorf("the agent waited for %v", took)
	}
	time.Sleep(time.Second)
	w.setDeadline(2000)
	if h, err := readHeld(path, bootID); err != nil || len(h.Kill) != 2 {
		t.Errorf("on file after the second: %+v, %v", h, err)
	}
	w.file.Close()
}
