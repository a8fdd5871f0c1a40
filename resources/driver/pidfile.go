package driver

import (
	"crypto/rand"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"os/user"
	"path"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/base/proc"
)

// pidFile stores the record by which a restarted agent finds the program of a resource. If the file is
// deleted while the program runs, Read restores it. All exported fields except User are required.
type pidFile struct {
	Dir             string // directory of the file
	Group, Resource string
	Boot            string // ID of the current boot
	Log             *slog.Logger
	User            string // user of the program; empty for the agent's user

	mu       sync.Mutex
	last     *pidRecord // most recently read record, or nil
	searched bool       // whether restore has run since the last successful Read or AllowSearch
}

func (f *pidFile) path() string { return filepath.Join(f.Dir, f.Resource+".pid") }

// Read returns the record of the last start. It is nil when there is none, or only one from an earlier boot.
func (f *pidFile) Read() (*pidRecord, error) {
	b, err := fsutil.ReadFile(f.path())
	if isMissingOrEmpty(b, err) {
		return f.restore()
	}
	if err != nil {
		return nil, fmt.Errorf("reading the PID file: %w", err)
	}
	r, err := parseRecord(b)
	if err != nil {
		return nil, fmt.Errorf("reading PID file %s (make sure that the program is not running, then remove the "+
			"file): %w",
			f.path(), err)
	}
	if r.Group != f.Group || r.Resource != f.Resource {
		return nil, fmt.Errorf("PID file %s belongs to resource %q of group %q", f.path(), r.Resource, r.Group)
	}
	if r.Boot != f.Boot {
		return nil, nil
	}
	f.swapCache(&r, false)
	return &r, nil
}

// isMissingOrEmpty checks the result of reading a PID file. A power failure can leave the file empty.
func isMissingOrEmpty(content []byte, err error) bool {
	if err != nil {
		return errors.Is(err, fs.ErrNotExist)
	}
	return len(content) == 0
}

// swapCache sets last and searched, and returns their previous values.
func (f *pidFile) swapCache(last *pidRecord, searched bool) (*pidRecord, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	oldLast, oldSearched := f.last, f.searched
	f.last, f.searched = last, searched
	return oldLast, oldSearched
}

// AllowSearch makes the next Read search all processes if the file is missing. The search is too slow for
// every Read.
func (f *pidFile) AllowSearch() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.searched = false
}

// restore handles a missing PID file. If the program is still running, it rewrites the file from memory or
// from the program's environment, and returns the record. Otherwise it returns nil.
func (f *pidFile) restore() (*pidRecord, error) {
	r, searched := f.swapCache(nil, true)
	//safeguard:deleted-record
	if r == nil && !searched {
		r = f.search()
	}
	if r == nil || r.PID == 0 {
		return nil, nil
	}
	if gone, _ := r.Family().IsEmpty(); gone {
		return nil, nil
	}
	f.Log.Warn("PID file of a running process was deleted; recreating the file", "pid", r.PID, "file", f.path())
	if err := os.MkdirAll(f.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("writing the PID file: %w", err)
	}
	if err := f.Write(*r); err != nil {
		return nil, err
	}
	f.swapCache(r, false)
	return r, nil
}

// isTrusted reports whether a process may be the program of this resource. The environment alone proves
// nothing, because any local user can start a process with the same variables.
func (f *pidFile) isTrusted(p proc.MarkedProcess) bool {
	if p.Cgroup != "" || p.User == strconv.Itoa(os.Getuid()) {
		return true
	}
	if f.User != "" && p.User == f.User { // The user is configured by number.
		return true
	}
	u, err := user.Lookup(f.User)
	return err == nil && p.User == u.Uid
}

// isRecordedElsewhere reports whether the PID file of a resource in any group has this instance. That happens
// after a rename, because the program's environment keeps the old name.
func (f *pidFile) isRecordedElsewhere(instance string) bool {
	files, _ := filepath.Glob(filepath.Join(filepath.Dir(f.Dir), "*", "*.pid"))
	return slices.ContainsFunc(files, func(file string) bool {
		b, _ := fsutil.ReadFile(file)
		r, err := parseRecord(b)
		return err == nil && r.Instance == instance
	})
}

// search rebuilds the record from the environment of a running program. It returns nil if it finds none.
func (f *pidFile) search() *pidRecord {
	for _, p := range proc.FindMarked(f.ProgramMark()) {
		if !f.isTrusted(p) || f.isRecordedElsewhere(p.Environ["HAD_INSTANCE"]) {
			continue
		}
		epoch, _ := strconv.ParseUint(p.Environ["HAD_EPOCH"], 10, 64)
		r := pidRecord{Group: f.Group, Resource: f.Resource, Instance: p.Environ["HAD_INSTANCE"], Boot: f.Boot, PID: p.PID,
			Start: p.Start, Cgroup: p.Cgroup, Epoch: epoch}
		if validated, err := parseRecord(r.Marshal()); err == nil {
			return &validated
		}
	}
	return nil
}

// ProgramMark returns the NAME=VALUE pair that all starts of this resource have in their environment. It is
// unique on the machine.
func (f *pidFile) ProgramMark() string { return "HAD_PROGRAM=" + filepath.Join(f.Dir, f.Resource) }

// Write replaces the record atomically.
func (f *pidFile) Write(r pidRecord) error {
	tmp := f.path() + ".new"
	if err := os.WriteFile(tmp, r.Marshal(), 0o644); err != nil {
		return fmt.Errorf("writing the PID file: %w", err)
	}
	if err := fsutil.Rename(tmp, f.path()); err != nil {
		return fmt.Errorf("writing the PID file: %w", err)
	}
	return nil
}

// Remove deletes the PID file unconditionally.
func (f *pidFile) Remove() error {
	return errors.Join(removeIfExists(f.path()), removeIfExists(f.path()+".new"))
}

// RemoveIfSame deletes the PID file only if it still describes the same start as r. The supervisor and the
// agent may kill concurrently, and the agent may already have restarted the program. Without its record, that
// program would run unnoticed. There is no lock, because the supervisor must not wait for a hung agent.
func (f *pidFile) RemoveIfSame(r pidRecord) error {
	if current, err := f.Read(); err == nil && (current == nil || current.Instance != r.Instance) {
		return nil
	}
	aside := f.path() + "." + newInstanceID()[:12]
	if err := fsutil.Rename(f.path(), aside); err != nil {
		if os.IsNotExist(err) {
			return nil
		}
		return err
	}
	b, err := fsutil.ReadFile(aside)
	if err != nil {
		return err
	}
	// If the file that was moved aside belongs to a newer start, put it back. Unlike a rename, a link cannot
	// overwrite an even newer record.
	if current, err := parseRecord(b); err == nil && current.Instance != r.Instance {
		if err := os.Link(aside, f.path()); err != nil && !os.IsExist(err) {
			return err
		}
	}
	return removeIfExists(aside)
}

func removeIfExists(name string) error {
	if err := fsutil.Remove(name); err != nil && !os.IsNotExist(err) {
		return err
	}
	return nil
}

// newInstanceID returns a random identifier for one start.
func newInstanceID() string {
	b := make([]byte, 16)
	_, _ = rand.Read(b) // crypto/rand never returns an error.
	return hex.EncodeToString(b)
}

// pidRecord is the content of a PID file. It identifies the processes of one start unambiguously. It is first
// written with PID 0 before the fork, so that the child can be found by Cgroup or Instance if the agent
// crashes right after the fork.
type pidRecord struct {
	Group    string
	Resource string
	Instance string // random ID of the start
	Boot     string // ID of the boot in which the record is valid
	PID      int
	Start    uint64 // start time of the process, as in proc.ID
	Cgroup   string // directory of the program's cgroup, if it has one
	Epoch    uint64
}

// Mark returns the NAME=VALUE pair that all processes of this start inherit in their environment.
func (r pidRecord) Mark() string { return "HAD_INSTANCE=" + r.Instance }

// Family returns the processes of this start.
func (r pidRecord) Family() proc.Family {
	return proc.Family{Main: proc.ID{PID: r.PID, Start: r.Start}, Cgroup: r.Cgroup, Mark: r.Mark()}
}

const recordHeader = "had-process 1"

// Marshal writes one key=value per line.
func (r pidRecord) Marshal() []byte {
	return fmt.Appendf(nil, "%s\ngroup=%s\nresource=%s\ninstance=%s\nboot=%s\npid=%d\nstart=%d\ncgroup=%s\nepoch=%d\n",
		recordHeader, r.Group, r.Resource, r.Instance, r.Boot, r.PID, r.Start, r.Cgroup, r.Epoch)
}

// parseRecord parses a PID file. It is strict, because a damaged record must not decide which processes are
// killed.
func parseRecord(b []byte) (pidRecord, error) {
	lines := strings.Split(string(b), "\n")
	if lines[0] != recordHeader || lines[len(lines)-1] != "" {
		return pidRecord{}, errors.New("the file is incomplete or was not written by had")
	}
	kv := map[string]string{}
	for _, l := range lines[1 : len(lines)-1] {
		k, v, ok := strings.Cut(l, "=")
		if _, twice := kv[k]; !ok || twice {
			return pidRecord{}, fmt.Errorf("unexpected line %q", l)
		}
		kv[k] = v
	}
	keys := []string{"group", "resource", "instance", "boot", "pid", "start", "cgroup", "epoch"}
	for _, k := range keys {
		if _, ok := kv[k]; !ok {
			return pidRecord{}, fmt.Errorf("key %s is missing", k)
		}
	}
	if len(kv) != len(keys) {
		return pidRecord{}, errors.New("the file contains unknown keys")
	}
	pid, err1 := strconv.Atoi(kv["pid"])
	start, err2 := strconv.ParseUint(kv["start"], 10, 64)
	epoch, err3 := strconv.ParseUint(kv["epoch"], 10, 64)
	if err := errors.Join(err1, err2, err3); err != nil {
		return pidRecord{}, err
	}
	r := pidRecord{Group: kv["group"], Resource: kv["resource"], Instance: kv["instance"], Boot: kv["boot"], PID: pid,
		Start: start, Cgroup: kv["cgroup"], Epoch: epoch}
	if err := r.validate(); err != nil {
		return pidRecord{}, err
	}
	return r, nil
}

// validate rejects a record that could match processes which the driver did not start.
func (r pidRecord) validate() error {
	if r.PID < 0 || r.PID == 1 {
		return fmt.Errorf("%d is not a valid PID for a resource", r.PID)
	}
	if len(r.Instance) < 16 {
		return errors.New("the instance ID is too short")
	}
	if r.Cgroup == "" {
		return nil
	}
	canonical := path.IsAbs(r.Cgroup) && path.Clean(r.Cgroup) == r.Cgroup
	if !canonical || !strings.HasPrefix(path.Base(r.Cgroup), proc.CgroupPrefix) {
		return fmt.Errorf("cgroup %q was not created by had", r.Cgroup)
	}
	return nil
}
