package supervisor

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/fsutil"
	"hacluster/internal/supervisor/deadline"
	"hacluster/resources"
)

const (
	// heldVar names the file to the agent.
	heldVar   = "HAD_SUPERVISOR_HELD"
	heldMagic = "had-held-1"
)

// heldPath is beside the lease file.
func heldPath(leaseFile string) string {
	if leaseFile == "" {
		return ""
	}
	return filepath.Join(filepath.Dir(leaseFile), "held")
}

// heldHeader is the file's first line. Its length is constant, because it is overwritten in place: one write into one
// page, which a kill cannot interrupt.
func heldHeader(h deadline.Held, bootID string) string {
	return fmt.Sprintf("%s %s %020d\n", heldMagic, bootID, h.Until)
}

func encodeHeld(h deadline.Held, bootID string) ([]byte, error) {
	list, err := json.Marshal(h.Kill)
	return append([]byte(heldHeader(h, bootID)), list...), err
}

// parseHeld reads the file's text; nil if the file is of another boot: nothing that it lists runs any more.
func parseHeld(text []byte, bootID string) (*deadline.Held, error) {
	first, list, ok := bytes.Cut(text, []byte("\n"))
	f := strings.Split(string(first), " ")
	if !ok || len(f) != 3 || f[0] != heldMagic || len(f[1]) != len(bootID) || len(f[2]) != 20 {
		return nil, fmt.Errorf("what is held here: the file is damaged: it begins %.80q", first)
	}
	//safeguard:held-of-another-boot
	if f[1] != bootID {
		return nil, nil
	}
	until, err := strconv.ParseInt(f[2], 10, 64)
	if err != nil || until < 0 || f[2][0] == '+' {
		return nil, fmt.Errorf("what is held here: the file is damaged: a deadline of %q", f[2])
	}
	h := &deadline.Held{Until: until}
	if err := json.Unmarshal(list, &h.Kill); err != nil {
		return nil, fmt.Errorf("what is held here: the file is damaged: %w", err)
	}
	return h, nil
}

// readHeld reads the file; nil if there is none.
func readHeld(path, bootID string) (*deadline.Held, error) {
	if path == "" || bootID == "" {
		return nil, nil
	}
	text, err := fsutil.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return parseHeld(text, bootID)
}

// heldWriter writes the file for the agent. It writes before the agent sends the deadline to the supervisor and before it
// starts anything, so the file lists everything that a killed process had started. The file is in a runtime directory
// and never synced: it has to survive processes, not the machine. The zero value writes nothing.
type heldWriter struct {
	path, bootID string

	loaded      bool
	record      deadline.Record
	file        *os.File // nil: not written by this process, or not completely
	errorLogged bool
}

// begin reads the existing file at the first write, when no previous process can write any more.
func (w *heldWriter) begin() bool {
	if w.path == "" || w.bootID == "" {
		return false
	}
	if !w.loaded {
		w.loaded = true
		h, err := readHeld(w.path, w.bootID)
		if err != nil { // the supervisor assumes the worst, and so will its successor
			w.logErrorOnce(err)
			h = &deadline.Held{Until: 1}
		}
		if h != nil {
			w.record = deadline.ResumeRecord(*h)
		}
	}
	return true
}

// setKillList records what is to be killed.
func (w *heldWriter) setKillList(kill []resources.Spec) {
	if w.begin() {
		w.record.SetKillList(kill)
		w.save()
	}
}

// setDeadline records the end of the lease; 0: nothing is held.
func (w *heldWriter) setDeadline(until int64) {
	if !w.begin() {
		return
	}
	if w.record.SetDeadline(until) || w.file == nil {
		w.save()
	} else if _, err := w.file.WriteAt([]byte(heldHeader(w.record.Held, w.bootID)), 0); err != nil {
		w.logErrorOnce(err)
	}
}

// save replaces the file atomically. It does not wait for a program that has the file open: the agent would lose its
// lease meanwhile. The next deadline tries again.
func (w *heldWriter) save() {
	if w.file != nil {
		w.file.Close()
		w.file = nil // what fails now is written completely the next time
	}
	text, err := encodeHeld(w.record.Held, w.bootID)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(w.path), 0o755)
	}
	if err == nil {
		err = os.WriteFile(w.path+".new", text, 0o600)
	}
	if err == nil {
		err = os.Rename(w.path+".new", w.path)
	}
	if err == nil {
		w.file, err = os.OpenFile(w.path, os.O_RDWR, 0) // not before: Windows does not rename an open file
	}
	if err != nil && !w.updateExisting(text) {
		w.logErrorOnce(err)
	}
}

// updateExisting goes on with the file of the previous process, if that has the same list. A full file system takes no new one.
func (w *heldWriter) updateExisting(text []byte) bool {
	n := len(heldHeader(w.record.Held, w.bootID))
	old, err := os.ReadFile(w.path)
	if err != nil || len(old) != len(text) || !bytes.Equal(old[n:], text[n:]) {
		return false
	}
	if w.file, err = os.OpenFile(w.path, os.O_RDWR, 0); err != nil {
		return false
	}
	_, err = w.file.WriteAt(text[:n], 0)
	return err == nil
}

// logErrorOnce logs once that the file cannot be written: a restarted supervisor then has old data.
func (w *heldWriter) logErrorOnce(err error) {
	if !w.errorLogged {
		slog.Error("what must end with the lease cannot be kept on file", "file", w.path, "err", err)
	}
	w.errorLogged = true
}

// inheritDeadline reads what the agent of a killed supervisor left running. This supervisor ends it in time from its first
// moment on, whatever its own agent learns.
func (d *Supervisor) inheritDeadline(now time.Time, bootID string) {
	h, err := readHeld(heldPath(d.LeaseFile), bootID)
	e := deadline.Predecessor{Held: h, Damaged: err != nil, Lease: ReadLeaseFile(d.LeaseFile)}
	if d.Watchdog != nil {
		e.WatchdogTimeout = d.Watchdog.Info().Timeout
	}
	//safeguard:supervisor-file-ignored
	until := d.tracker.Inherit(e, now)
	switch {
	case err != nil:
		d.Log.Error("what the agent before this supervisor held is not known: addresses go at the end of its lease, and "+
			"what else runs may run on", "err", err)
	case h != nil && h.Until != 0:
		d.Log.Info("an agent before this supervisor held something; it ends with its lease unless that is renewed",
			"left", until.Sub(now), "exclusive", len(h.Kill))
	}
}
