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
func heldHeader(h deadline.Held, boot string) string {
	return fmt.Sprintf("%s %s %020d\n", heldMagic, boot, h.Until)
}

func encodeHeld(h deadline.Held, boot string) ([]byte, error) {
	list, err := json.Marshal(h.Kill)
	return append([]byte(heldHeader(h, boot)), list...), err
}

// parseHeld reads the file's text; nil if the file is of another boot: nothing that it lists runs any more.
func parseHeld(text []byte, boot string) (*deadline.Held, error) {
	first, list, ok := bytes.Cut(text, []byte("\n"))
	f := strings.Split(string(first), " ")
	if !ok || len(f) != 3 || f[0] != heldMagic || len(f[1]) != len(boot) || len(f[2]) != 20 {
		return nil, fmt.Errorf("what is held here: the file is damaged: it begins %.80q", first)
	}
	//safeguard:held-of-another-boot
	if f[1] != boot {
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
func readHeld(path, boot string) (*deadline.Held, error) {
	if path == "" || boot == "" {
		return nil, nil
	}
	text, err := fsutil.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return parseHeld(text, boot)
}

// keeper writes the file for the agent. It writes before the agent sends the deadline to the supervisor and before it
// starts anything, so the file lists everything that a killed process had started. The file is in a runtime directory
// and never synced: it has to survive processes, not the machine. The zero value writes nothing.
type keeper struct {
	path, boot string

	begun  bool
	record deadline.Record
	file   *os.File // nil: not written by this process, or not completely
	failed bool
}

// begin reads the existing file at the first write, when no previous process can write any more.
func (k *keeper) begin() bool {
	if k.path == "" || k.boot == "" {
		return false
	}
	if !k.begun {
		k.begun = true
		h, err := readHeld(k.path, k.boot)
		if err != nil { // the supervisor assumes the worst, and so will its successor
			k.complain(err)
			h = &deadline.Held{Until: 1}
		}
		if h != nil {
			k.record = deadline.Continue(*h)
		}
	}
	return true
}

// exclusive records what is to be killed.
func (k *keeper) exclusive(kill []resources.Spec) {
	if k.begin() {
		k.record.Exclusive(kill)
		k.save()
	}
}

// deadline records the end of the lease; 0: nothing is held.
func (k *keeper) deadline(until int64) {
	if !k.begin() {
		return
	}
	if k.record.Deadline(until) || k.file == nil {
		k.save()
	} else if _, err := k.file.WriteAt([]byte(heldHeader(k.record.Held, k.boot)), 0); err != nil {
		k.complain(err)
	}
}

// save replaces the file atomically. It does not wait for a program that has the file open: the agent would lose its
// lease meanwhile. The next deadline tries again.
func (k *keeper) save() {
	if k.file != nil {
		k.file.Close()
		k.file = nil // what fails now is written completely the next time
	}
	text, err := encodeHeld(k.record.Held, k.boot)
	if err == nil {
		err = os.MkdirAll(filepath.Dir(k.path), 0o755)
	}
	if err == nil {
		err = os.WriteFile(k.path+".new", text, 0o600)
	}
	if err == nil {
		err = os.Rename(k.path+".new", k.path)
	}
	if err == nil {
		k.file, err = os.OpenFile(k.path, os.O_RDWR, 0) // not before: Windows does not rename an open file
	}
	if err != nil && !k.reuse(text) {
		k.complain(err)
	}
}

// reuse goes on with the file of the previous process, if that has the same list. A full file system takes no new one.
func (k *keeper) reuse(text []byte) bool {
	n := len(heldHeader(k.record.Held, k.boot))
	old, err := os.ReadFile(k.path)
	if err != nil || len(old) != len(text) || !bytes.Equal(old[n:], text[n:]) {
		return false
	}
	if k.file, err = os.OpenFile(k.path, os.O_RDWR, 0); err != nil {
		return false
	}
	_, err = k.file.WriteAt(text[:n], 0)
	return err == nil
}

// complain logs once that the file cannot be written: a restarted supervisor then has old data.
func (k *keeper) complain(err error) {
	if !k.failed {
		slog.Error("what must end with the lease cannot be kept on file", "file", k.path, "err", err)
	}
	k.failed = true
}

// inherit reads what the agent of a killed supervisor left running. This supervisor ends it in time from its first
// moment on, whatever its own agent learns.
func (d *Supervisor) inherit(now time.Time, boot string) {
	h, err := readHeld(heldPath(d.LeaseFile), boot)
	e := deadline.Estate{Held: h, Damaged: err != nil, Lease: ReadLeaseFile(d.LeaseFile)}
	if d.Watchdog != nil {
		e.Watchdog = d.Watchdog.Info().Timeout
	}
	//safeguard:supervisor-file-ignored
	until := d.clock.Inherit(e, now)
	switch {
	case err != nil:
		d.Log.Error("what the agent before this supervisor held is not known: addresses go at the end of its lease, and "+
			"what else runs may run on", "err", err)
	case h != nil && h.Until != 0:
		d.Log.Info("an agent before this supervisor held something; it ends with its lease unless that is renewed",
			"left", until.Sub(now), "exclusive", len(h.Kill))
	}
}
