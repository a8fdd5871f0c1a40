package raft

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"runtime/debug"
)

// damageError reports a corrupt file or directory. It wraps ErrStorage and ErrDamaged.
type damageError struct {
	path string
	err  error
}

func newDamageError(path string, err error) error { return &damageError{path, err} }

func (d *damageError) Error() string {
	return fmt.Sprintf("%v: %s. Nothing was changed. This node has lost its Raft state and must rejoin with a new identity. "+
		"Run `hactl node rejoin` on this node. The command keeps the old files", ErrStorage, d.describe())
}

func (d *damageError) describe() string { return fmt.Sprintf("%s is damaged: %v", d.path, d.err) }

// DescribeDamage returns which file is damaged and how, without any advice. It returns false if err does not report
// damage.
func DescribeDamage(err error) (string, bool) {
	if damage, ok := errors.AsType[*damageError](err); ok {
		return damage.describe(), true
	}
	return "", false
}

func (d *damageError) Unwrap() []error { return []error{ErrStorage, ErrDamaged, d.err} }

func (s *store) wrapIOError(what string, err error) error {
	hint := "check the disk; had resumes when it can write again"
	if isDiskFull(err) {
		hint = "the disk is full; had resumes when you have freed some space"
	}
	return fmt.Errorf("%w: %s in %s: %w (%s)", ErrStorage, what, s.path, err, hint)
}

var errBoltPanic = errors.New("bbolt")

// catchPanic calls f and converts a bbolt panic, or a fault in the memory-mapped file, into an error.
func catchPanic(f func() error) (err error) {
	defer debug.SetPanicOnFault(debug.SetPanicOnFault(true))
	defer func() {
		if p := recover(); p != nil {
			err = fmt.Errorf("%w: %v", errBoltPanic, p)
		}
	}()
	return f()
}

// reportFailure stops the server after an error that the library can handle without panicking.
func (s *store) reportFailure(err error) {
	if s.live.Load() {
		s.onFailure(err)
	}
}

// failAndExitGoroutine handles errors on which the library would panic and crash the agent. It stops the
// server and exits the calling library goroutine, which must not continue with a term or vote that is not on
// disk. Before the library has started, it just returns err.
func (s *store) failAndExitGoroutine(err error) error {
	if s.live.Load() {
		s.onFailure(err)
		runtime.Goexit()
	}
	return err
}

// asOpenError returns an ErrStorage error if err is a failure to open a file, and nil otherwise. Such a
// failure is not damage: on Windows, a backup program or virus scanner can lock a file temporarily.
func asOpenError(err error) error {
	var p *fs.PathError
	if !errors.As(err, &p) || p.Op != "open" {
		return nil
	}
	return fmt.Errorf("%w: %w (another program may have locked the file; had will retry)", ErrStorage, p)
}

// checkSnapshotsOpenable returns an error if a snapshot file cannot be opened. The library skips such a
// snapshot, which would look like damage.
func checkSnapshotsOpenable(dir string) error {
	files, _ := filepath.Glob(filepath.Join(dir, snapshotDir, "*", "*")) // Glob fails only on a malformed pattern.
	for _, name := range files {
		f, err := os.Open(name)
		if err != nil {
			return asOpenError(err)
		}
		f.Close()
	}
	return nil
}
