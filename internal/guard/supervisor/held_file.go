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

	"hacluster/internal/base/fsutil"
	"hacluster/internal/guard/supervisor/deadline"
	"hacluster/resources"
)

const (
	// heldVar is the environment variable that passes the path of the held file to the agent.
	heldVar   = "HAD_SUPERVISOR_HELD"
	heldMagic = "had-held-1"
)

// heldPath returns the path of the held file, which stores the deadline and the kill list for the next
// supervisor. It returns "" if there is no lease file.
func heldPath(leaseFile string) string {
	if leaseFile == "" {
		return ""
	}
	return filepath.Join(filepath.Dir(leaseFile), "held")
}

// heldHeader returns the first line of the held file. The line has a fixed length so that it can be
// overwritten in place by one write to one page, which a kill cannot interrupt.
func heldHeader(h deadline.Held, bootID string) string {
	return fmt.Sprintf("%s %s %020d\n", heldMagic, bootID, h.Until)
}

func encodeHeld(h deadline.Held, bootID string) ([]byte, error) {
	list, err := json.Marshal(h.Kill)
	return append([]byte(heldHeader(h, bootID)), list...), err
}

// parseHeld parses the held file. It returns nil for a file from an earlier boot, because nothing that such a
// file lists is still running.
func parseHeld(text []byte, bootID string) (*deadline.Held, error) {
	header, list, hasNewline := bytes.Cut(text, []byte("\n"))
	fields := strings.Split(string(header), " ")
	if !hasNewline || !isHeldHeader(fields, len(bootID)) {
		return nil, fmt.Errorf("the list of held resources is damaged: it begins with %.80q", header)
	}
	//safeguard:held-of-another-boot
	if fileBootID := fields[1]; fileBootID != bootID {
		return nil, nil
	}
	digits := fields[2]
	until, err := strconv.ParseInt(digits, 10, 64)
	if err != nil || until < 0 || digits[0] == '+' {
		return nil, fmt.Errorf("the list of held resources is damaged: invalid deadline %q", digits)
	}
	h := &deadline.Held{Until: until}
	if err := json.Unmarshal(list, &h.Kill); err != nil {
		return nil, fmt.Errorf("the list of held resources is damaged: %w", err)
	}
	return h, nil
}

// isHeldHeader reports whether fields have the layout that heldHeader writes.
func isHeldHeader(fields []string, bootIDLen int) bool {
	if len(fields) != 3 {
		return false
	}
	magic, bootID, digits := fields[0], fields[1], fields[2]
	return magic == heldMagic && len(bootID) == bootIDLen && len(digits) == 20
}

// readHeld reads the held file. It returns nil if there is no file from this boot.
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

// heldWriter maintains the held file in the agent. The agent writes the file before it notifies the
// supervisor and before it starts anything, so the file lists everything that a killed agent had started. The
// file is never synced, because it has to survive processes but not a reboot. The zero value writes nothing.
type heldWriter struct {
	path, bootID string

	loaded      bool
	record      deadline.Record
	file        *os.File // nil until this process has written the whole file
	errorLogged bool
}

func (w *heldWriter) isEnabled() bool { return w.path != "" && w.bootID != "" }

// loadOnce reads the existing file before the first write, when no previous agent can write to it anymore.
func (w *heldWriter) loadOnce() {
	if w.loaded {
		return
	}
	w.loaded = true
	held, err := readHeld(w.path, w.bootID)
	if err != nil {
		// Record a deadline in the distant past, so that the next supervisor assumes the worst.
		w.logErrorOnce(err)
		held = &deadline.Held{Until: 1}
	}
	if held != nil {
		w.record = deadline.ResumeRecord(*held)
	}
}

// setKillList records the resources to kill at the deadline.
func (w *heldWriter) setKillList(kill []resources.Spec) {
	if !w.isEnabled() {
		return
	}
	w.loadOnce()
	w.record.SetKillList(kill)
	w.save()
}

// setDeadline records the deadline, in nanoseconds of boot time. Zero means that nothing is held.
func (w *heldWriter) setDeadline(until int64) {
	if !w.isEnabled() {
		return
	}
	w.loadOnce()
	listChanged := w.record.SetDeadline(until)
	if listChanged || w.file == nil {
		w.save()
		return
	}
	if _, err := w.file.WriteAt([]byte(heldHeader(w.record.Held, w.bootID)), 0); err != nil {
		w.logErrorOnce(err)
	}
}

// save replaces the file atomically. It does not wait for another program that has the file open, because the
// agent would lose its lease meanwhile. After a failure, the next setDeadline tries again.
func (w *heldWriter) save() {
	if w.file != nil {
		w.file.Close()
		w.file = nil // After a failure, the next call rewrites the whole file.
	}
	text, err := encodeHeld(w.record.Held, w.bootID)
	if err == nil {
		err = w.replace(text)
	}
	if err == nil {
		return
	}
	if updated := w.updateExisting(text); !updated {
		w.logErrorOnce(err)
	}
}

// replace writes a new file, renames it into place, and opens it for later updates of the header.
func (w *heldWriter) replace(text []byte) (err error) {
	if err := os.MkdirAll(filepath.Dir(w.path), 0o755); err != nil {
		return err
	}
	if err := os.WriteFile(w.path+".new", text, 0o600); err != nil {
		return err
	}
	// Windows cannot rename an open file, so open it afterwards.
	if err := os.Rename(w.path+".new", w.path); err != nil {
		return err
	}
	w.file, err = os.OpenFile(w.path, os.O_RDWR, 0)
	return err
}

// updateExisting overwrites the header of the existing file if its kill list is unchanged, and reports
// whether it did. This works on a full file system, where no new file can be created.
func (w *heldWriter) updateExisting(text []byte) bool {
	headerLen := len(heldHeader(w.record.Held, w.bootID))
	old, err := os.ReadFile(w.path)
	if err != nil {
		return false
	}
	sameKillList := len(old) == len(text) && bytes.Equal(old[headerLen:], text[headerLen:])
	if !sameKillList {
		return false
	}
	if w.file, err = os.OpenFile(w.path, os.O_RDWR, 0); err != nil {
		return false
	}
	_, err = w.file.WriteAt(text[:headerLen], 0)
	return err == nil
}

// logErrorOnce logs the first failure to maintain the file. A restarted supervisor would find stale data.
func (w *heldWriter) logErrorOnce(err error) {
	if !w.errorLogged {
		slog.Error("failed to save the list of held resources", "file", w.path, "err", err)
	}
	w.errorLogged = true
}

// inheritDeadline loads the deadline and the kill list that a killed supervisor and its agent left behind.
// This supervisor enforces them from the start, whatever its own agent knows.
func (s *Supervisor) inheritDeadline(now time.Time, bootID string) {
	h, err := readHeld(heldPath(s.LeaseFile), bootID)
	previous := deadline.Predecessor{Held: h, Damaged: err != nil, Lease: ReadLeaseFile(s.LeaseFile)}
	if s.Watchdog != nil {
		previous.WatchdogTimeout = s.Watchdog.Info().Timeout
	}
	//safeguard:supervisor-file-ignored
	until := s.tracker.Inherit(previous, now)
	switch {
	case err != nil:
		s.Log.Error("failed to read which resources the previous agent held; its virtual IPs are removed when its "+
			"lease expires, but its services may keep running", "err", err)
	case h != nil && h.Until != 0:
		s.Log.Info("the previous agent held resources; they are released when its lease expires, unless "+
			"the lease is renewed",
			"left", until.Sub(now), "exclusive", len(h.Kill))
	}
}
