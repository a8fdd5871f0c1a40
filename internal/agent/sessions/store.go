package sessions

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"sync"
	"time"

	"hacluster/internal/base/fsutil"
	"hacluster/internal/core/cluster"
	"hacluster/resources/tomcat"
)

// noEpoch is the epoch of a store that has no valid sessions.
const noEpoch = 0

// A store holds the sessions that one Tomcat had on this node in one epoch. They are in the copy if that exists, and
// otherwise in Tomcat itself or in its files.
type store struct {
	path string // without the extension

	guard  fsutil.HangGuard // guards the files and the next two fields
	loaded bool
	epoch  uint64

	mu    sync.Mutex
	notes notes
}

// notes is the part of a store that is available without waiting for a disk.
type notes struct {
	// supersededBy is set when a Tomcat has served clients, so that the copy is outdated. It is the epoch of that Tomcat,
	// or noEpoch if it runs on another node.
	supersededBy *uint64
	delivered    uint64 // the latest epoch whose sessions the next owner has fetched, or failed to fetch
	// isCopyCurrent means that the next start will get the copy, whatever the running Tomcat saves.
	isCopyCurrent bool

	inspectedAt   time.Time
	found         tomcat.Sessions
	outcome       cluster.Sessions
	needsSelftest bool // the reason for the outcome is servicefs.ErrNeedsSelftest

	replication cluster.ReplicationReport

	failedIn uint64 // the epoch of failure
	failedAt time.Time
	failure  string
}

func (s *store) update(change func(*notes)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change(&s.notes)
}

func (s *store) read() notes {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.notes
}

// withFiles brings the files up to date with the notes, and then runs fn with exclusive access to them. It returns after
// totalTimeout even if a disk hangs.
func (s *store) withFiles(ctx context.Context, fn func(context.Context) error) error {
	ctx, cancel := context.WithTimeout(ctx, totalTimeout)
	defer cancel()
	err, timeout := fsutil.RunGuarded(ctx, s.guard, func() error {
		if !s.loaded {
			text, _ := os.ReadFile(s.path + ".epoch") // A missing or damaged file means noEpoch.
			s.epoch, _ = strconv.ParseUint(string(text), 10, 64)
			s.loaded = true
		}

		var epoch *uint64
		s.update(func(n *notes) { epoch, n.supersededBy = n.supersededBy, nil })
		if epoch != nil {
			s.reset(*epoch)
		}
		return fn(ctx)
	})
	return cmp.Or(timeout, err)
}

// reset removes the copy, so that Tomcat's own files count as the sessions of an epoch.
func (s *store) reset(epoch uint64) {
	if s.hasCopy() && fsutil.Remove(s.copyPath()) != nil {
		epoch = noEpoch
	}
	s.setEpoch(epoch)
}

// setEpoch ignores errors of the disk. They matter only to the next agent, which then finds no valid sessions.
func (s *store) setEpoch(epoch uint64) {
	if epoch == s.epoch {
		return
	}
	s.epoch = epoch
	_ = os.MkdirAll(filepath.Dir(s.path), 0o700)
	if fsutil.WritePrivateFile(s.path+".epoch", strconv.AppendUint(nil, epoch, 10)) != nil {
		_ = os.Remove(s.path + ".epoch")
	}
}

func (s *store) copyPath() string { return s.path + ".tar" }

func (s *store) hasCopy() bool {
	_, err := os.Stat(s.copyPath())
	return !errors.Is(err, fs.ErrNotExist)
}

// writeCopy replaces the copy, unless write fails.
func (s *store) writeCopy(write func(io.Writer) error) error {
	if err := os.MkdirAll(filepath.Dir(s.path), 0o700); err != nil {
		return err
	}
	file, err := os.OpenFile(s.path+".new", os.O_WRONLY|os.O_CREATE|os.O_TRUNC, 0o600)
	if err != nil {
		return err
	}
	defer os.Remove(file.Name())

	if err := errors.Join(write(file), file.Close()); err != nil {
		return err
	}
	return fsutil.Rename(file.Name(), s.copyPath())
}

// installCopy replaces Tomcat's files with the copy.
func (s *store) installCopy(files tomcat.SessionFiles) error {
	if err := files.Remove(); err != nil {
		return err
	}
	file, err := os.Open(s.copyPath())
	if err != nil {
		return err
	}
	defer file.Close()

	if err := files.Import(file); err != nil {
		return errors.Join(err, files.Remove())
	}
	return nil
}
