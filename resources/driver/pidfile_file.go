// This file finds the program that a resource has started again, after a restart of the agent and after the loss
// of its own files.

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
	"path/filepath"
	"slices"
	"strconv"
	"sync"

	"hacluster/internal/fsutil"
	"hacluster/internal/proc"
)

// File is the pid file of one resource. The exported fields are required, except User.
type File struct {
	Dir             string // holds it
	Group, Resource string
	Boot            string // id of this boot
	Log             *slog.Logger
	User            string // that the program has; empty: that of the agent

	mu     sync.Mutex
	last   *Record // as read last; nil: see recall
	sought bool    // for a program without a record, since Anew
}

func (f *File) path() string { return filepath.Join(f.Dir, f.Resource+".pid") }

// Read returns the record of the last start. It is nil when there is none, or only one from an earlier boot.
func (f *File) Read() (*Record, error) {
	b, err := fsutil.ReadFile(f.path())
	if errors.Is(err, fs.ErrNotExist) || err == nil && len(b) == 0 { // empty: a power failure between rename and data
		return f.recall()
	}
	if err != nil {
		return nil, fmt.Errorf("reading the pid file: %w", err)
	}
	r, err := Parse(b)
	if err != nil {
		return nil, fmt.Errorf("reading pid file %s (make sure that the program does not run, then remove the file): %w",
			f.path(), err)
	}
	if r.Group != f.Group || r.Resource != f.Resource {
		return nil, fmt.Errorf("pid file %s belongs to resource %q of group %q", f.path(), r.Resource, r.Group)
	}
	if r.Boot != f.Boot {
		return nil, nil
	}
	f.note(&r, false)
	return &r, nil
}

func (f *File) note(last *Record, sought bool) (*Record, bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	before, was := f.last, f.sought
	f.last, f.sought = last, sought
	return before, was
}

// Anew has the next Read look for a program without a record.
func (f *File) Anew() {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.sought = false
}

// recall returns the record of what runs although the pid file is gone: somebody has emptied the directory. It writes
// the file again.
func (f *File) recall() (*Record, error) {
	r, sought := f.note(nil, true)
	//safeguard:deleted-record
	if r == nil && !sought {
		r = f.seek()
	}
	if r == nil || r.PID == 0 {
		return nil, nil
	}
	if gone, _ := r.Family().IsEmpty(); gone {
		return nil, nil
	}
	f.Log.Warn("a program runs, and its pid file was deleted: it is written again", "pid", r.PID, "file", f.path())
	if err := os.MkdirAll(f.Dir, 0o755); err != nil {
		return nil, fmt.Errorf("writing the pid file: %w", err)
	}
	if err := f.Write(*r); err != nil {
		return nil, err
	}
	f.note(r, false)
	return r, nil
}

// believes reports whether a process may be a program of this resource. Every user of the machine can start one with
// the same environment, and the cluster would take that for the service.
func (f *File) believes(p proc.MarkedProcess) bool {
	u, err := user.Lookup(f.User)
	return p.Cgroup != "" || p.User == strconv.Itoa(os.Getuid()) || err == nil && p.User == u.Uid ||
		f.User != "" && p.User == f.User // a number
}

// renamed reports whether a start is in the record of another resource, in any group. Its environment keeps the name
// under which it was started.
func (f *File) renamed(instance string) bool {
	files, _ := filepath.Glob(filepath.Join(filepath.Dir(f.Dir), "*", "*.pid"))
	return slices.ContainsFunc(files, func(file string) bool {
		b, _ := fsutil.ReadFile(file)
		r, err := Parse(b)
		return err == nil && r.Instance == instance
	})
}

// seek finds a program of this resource by what its environment says.
func (f *File) seek() *Record {
	for _, p := range proc.FindMarked(f.Home()) {
		if !f.believes(p) || f.renamed(p.Environ["HAD_INSTANCE"]) {
			continue
		}
		epoch, _ := strconv.ParseUint(p.Environ["HAD_EPOCH"], 10, 64)
		r := Record{Group: f.Group, Resource: f.Resource, Instance: p.Environ["HAD_INSTANCE"], Boot: f.Boot, PID: p.PID,
			Start: p.Start, Cgroup: p.Cgroup, Epoch: epoch}
		if again, err := Parse(r.Marshal()); err == nil {
			return &again
		}
	}
	return nil
}

// Home is in the environment of every program of the resource. On one machine no other resource has the same.
func (f *File) Home() string { return "HAD_PROGRAM=" + filepath.Join(f.Dir, f.Resource) }

// Write replaces the record in one step.
func (f *File) Write(r Record) error {
	tmp := f.path() + ".new"
	if err := os.WriteFile(tmp, r.Marshal(), 0o644); err != nil {
		return fmt.Errorf("writing the pid file: %w", err)
	}
	if err := fsutil.Rename(tmp, f.path()); err != nil {
		return fmt.Errorf("writing the pid file: %w", err)
	}
	return nil
}

// Remove removes the record of a start before there was a process.
func (f *File) Remove() error { return errors.Join(remove(f.path()), remove(f.path()+".new")) }

// Drop removes the record of a start of which no process is left, and no other record. The supervisor and the agent
// may kill at the same time, and the first of them may already have started the program again. Without its record the
// new start would run unnoticed, and a kill would report that nothing runs. There is no lock, because the supervisor
// must not wait for an agent that is frozen while it holds the lock.
func (f *File) Drop(r Record) error {
	if now, err := f.Read(); err == nil && (now == nil || now.Instance != r.Instance) {
		return nil
	}
	aside := f.path() + "." + NewInstance()[:12]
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
	// A link replaces nothing: a newer record that exists by now stays.
	if now, err := Parse(b); err == nil && now.Instance != r.Instance {
		if err := os.Link(aside, f.path()); err != nil && !os.IsExist(err) {
			return err
		}
	}
	return remove(aside)
}

func remove(name string) error {
	if err := fsutil.Remove(name); err != nil && !os.IsNotExist(err) {
		return err
	}
	return nil
}

// NewInstance returns a random mark for one start.
func NewInstance() string {
	b := make([]byte, 16)
	_, _ = rand.Read(b) // never fails (crypto/rand)
	return hex.EncodeToString(b)
}
