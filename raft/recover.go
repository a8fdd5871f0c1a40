package raft

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"

	"github.com/hashicorp/go-hclog"
	hraft "github.com/hashicorp/raft"

	"hacluster/internal/core/cluster"
)

// Position is the end of a log.
type Position struct {
	Term    uint64 `json:"term"`    // of the last entry
	Index   uint64 `json:"index"`   // of the last entry
	Applied uint64 `json:"applied"` // index of the last applied entry; later ones may be uncommitted
}

// Compare orders positions by term and then by index, as Raft elections do. The greater log is more up to
// date.
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Term, q.Term), cmp.Compare(p.Index, q.Index))
}

// DiskState describes the contents of a data directory.
type DiskState struct {
	Position Position
	State    cluster.State // with all entries applied, including uncommitted ones
	Servers  []Server      // the latest Raft configuration

	lastCommandTerm uint64 // 0 if no command follows the snapshot
	snapshotIndex   uint64
	chain           hashChain
}

// ReadDiskState reads a data directory without changing it. An empty log is not an error. Errors wrap
// ErrWiped or ErrStorage. The latter comes with ErrDamaged for corrupt data, and with ErrInUse while an agent
// is running.
func ReadDiskState(dir string) (DiskState, error) {
	return readDiskState(dir, filepath.Join(dir, StoreFile))
}

// PreviewDiskState is like ReadDiskState while an agent has locked the store. It reads a temporary copy, so a write at the same
// moment can cause an error that says nothing about the store.
func PreviewDiskState(dir string) (DiskState, error) {
	store, err := os.Open(filepath.Join(dir, StoreFile))
	if err != nil {
		return DiskState{}, err
	}
	defer store.Close()
	preview, err := os.CreateTemp(dir, "preview-")
	if err != nil {
		return DiskState{}, err
	}
	defer os.Remove(preview.Name())

	_, err = io.Copy(preview, store)
	if err := errors.Join(err, preview.Close()); err != nil {
		return DiskState{}, err
	}
	return readDiskState(dir, preview.Name())
}

func readDiskState(dir, storeFile string) (_ DiskState, err error) {
	s, err := openReadOnly(storeFile)
	if err != nil {
		return DiskState{}, err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	if _, err := os.Stat(filepath.Join(dir, snapshotDir)); err != nil {
		return replay(dir, s, hraft.NewDiscardSnapshotStore())
	}
	snaps, err := openSnapshots(dir, hclog.NewNullLogger())
	if err != nil {
		return DiskState{}, err
	}
	return replay(dir, s, snaps)
}

// replay applies the latest snapshot and the whole log, including uncommitted entries, to an empty state.
func replay(dir string, s *store, snaps hraft.SnapshotStore) (DiskState, error) {
	out, err := replayOnce(dir, s, snaps)
	if !errors.Is(err, ErrDamaged) {
		return out, err
	}
	if err := checkSnapshotsOpenable(dir); err != nil {
		return DiskState{}, err
	}
	return replayOnce(dir, s, snaps) // A snapshot may have been locked briefly.
}

func replayOnce(dir string, s *store, snaps hraft.SnapshotStore) (out DiskState, err error) {
	f := newFSM()
	f.onRestore = func(c hashChain) { out.chain, out.snapshotIndex = c, c.Last }
	meta, err := restoreLatestSnapshot(dir, snaps, f)
	if err != nil {
		return DiskState{}, err
	}
	out.Position.Index, out.Position.Term = meta.Index, meta.Term
	conf := meta.Configuration
	first, last := s.first.Load(), s.last.Load()
	if last > 0 && first > meta.Index+1 {
		return DiskState{}, newDamageError(dir, errNoUsableSnapshot)
	}
	for i := out.Position.Index + 1; i <= last; i++ {
		var l hraft.Log
		if err := s.GetLog(i, &l); err != nil {
			return DiskState{}, err
		}
		out.chain.add(&l)
		switch l.Type {
		case hraft.LogCommand:
			f.Apply(&l)
			out.lastCommandTerm = l.Term
		case hraft.LogConfiguration:
			conf = hraft.DecodeConfiguration(l.Data)
		}
		out.Position.Index, out.Position.Term = l.Index, l.Term
	}
	for _, sv := range conf.Servers {
		out.Servers = append(out.Servers, Server{Name: string(sv.ID), Voter: sv.Suffrage == hraft.Voter})
	}
	out.State = f.current()
	out.Position.Applied = out.State.Index
	return out, nil
}

var errNoUsableSnapshot = errors.New("the log does not continue a readable snapshot")

// restoreLatestSnapshot restores the latest readable snapshot into f. It returns empty metadata if there are no
// snapshots at all.
func restoreLatestSnapshot(dir string, snaps hraft.SnapshotStore, f *fsm) (*hraft.SnapshotMeta, error) {
	list, err := snaps.List() // latest first
	if err != nil {
		return nil, newDamageError(dir, err)
	}
	if len(list) == 0 {
		return &hraft.SnapshotMeta{}, nil
	}
	for _, meta := range list {
		_, source, err := snaps.Open(meta.ID)
		if err != nil {
			continue
		}
		err = errors.Join(f.Restore(source), source.Close())
		if errors.Is(err, ErrNewerVersion) { // The node was downgraded, and the snapshot is not damaged.
			return nil, fmt.Errorf("%w: %s: %w", ErrStorage, dir, err)
		}
		if err != nil {
			continue
		}
		if meta.Index == 0 {
			break // The metadata is damaged.
		}
		return meta, nil
	}
	return nil, newDamageError(dir, errNoUsableSnapshot)
}

// Recover forces quorum by making the named node the only voter. It treats every entry in dir as committed,
// and then applies last. An administrator must have confirmed that quorum is permanently lost, and all other
// nodes must rejoin with empty logs.
//
// The old data is first copied to backupDir, which must not exist. An interrupted Recover can be repeated.
// After ErrNewerVersion nothing has changed, and a newer version must do the recovery.
func Recover(dir, backupDir, name string, last cluster.Proposal) (err error) {
	s, err := openStore(filepath.Join(dir, StoreFile), false, func(error) {})
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, s.Close()) }()
	snaps, err := openSnapshots(dir, hclog.NewNullLogger())
	if err != nil {
		return err
	}
	if err := backUpFiles(dir, backupDir); err != nil {
		return fmt.Errorf("saving a copy of the old state: %w. Nothing was changed", err)
	}
	f := &recoveryFSM{fsm: newFSM(), last: last}
	f.halt = func(error) {} // This makes newer entries set versionErr instead of being skipped.
	conf, trans, members := singleVoterConfig(name)
	if err := hraft.RecoverCluster(conf, f, s, s, chainedSnapshots{snaps, newChainAt}, trans, members); err != nil {
		// The library does not wrap errors, so err would hide ErrNewerVersion.
		return fmt.Errorf("%w: recovering %s: %w", ErrStorage, dir, cmp.Or(f.versionErr, err))
	}
	return removeOlderSnapshots(dir, snaps)
}

// recoveryFSM is an fsm that applies one more command when it takes a snapshot.
type recoveryFSM struct {
	*fsm
	last cluster.Proposal
}

// Snapshot implements hraft.FSM. It fails after an entry from a newer version, which the snapshot would lose
// permanently.
func (f *recoveryFSM) Snapshot() (hraft.FSMSnapshot, error) {
	if f.versionErr != nil {
		return nil, f.versionErr
	}
	next, res := f.apply(f.current(), f.last)
	if !res.Applied {
		return nil, errors.New(res.Why.String())
	}
	return &snapshot{state: &next}, nil
}

// removeOlderSnapshots removes all snapshots except the latest. If that one were damaged, the library would
// fall back to an older one and so restore the old cluster.
func removeOlderSnapshots(dir string, snaps hraft.SnapshotStore) error {
	list, err := snaps.List()
	if err != nil {
		return err
	}
	for i, m := range list {
		if i > 0 {
			err = errors.Join(err, os.RemoveAll(filepath.Join(dir, snapshotDir, m.ID)))
		}
	}
	return err
}

// backUpFiles copies the store and the snapshots to the new directory backupDir.
func backUpFiles(dir, backupDir string) error {
	if err := os.MkdirAll(filepath.Dir(backupDir), 0o700); err != nil {
		return err
	}
	if err := os.Mkdir(backupDir, 0o700); err != nil {
		return err
	}
	return errors.Join(copyFile(filepath.Join(dir, StoreFile), filepath.Join(backupDir, StoreFile)),
		copyTree(filepath.Join(dir, snapshotDir), filepath.Join(backupDir, snapshotDir)))
}

func copyTree(from, to string) error {
	if err := os.MkdirAll(to, 0o700); err != nil {
		return err
	}
	entries, err := os.ReadDir(from)
	for _, e := range entries {
		a, b := filepath.Join(from, e.Name()), filepath.Join(to, e.Name())
		if e.IsDir() {
			err = errors.Join(err, copyTree(a, b))
		} else {
			err = errors.Join(err, copyFile(a, b))
		}
	}
	return err
}

func copyFile(from, to string) error {
	b, err := os.ReadFile(from)
	if err != nil {
		return err
	}
	f, err := os.OpenFile(to, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return err
	}
	_, err = f.Write(b)
	return errors.Join(err, f.Sync(), f.Close())
}

// Files returns the names of the store file and the snapshot directory, if they exist in dir.
func Files(dir string) ([]string, error) {
	var out []string
	for _, name := range []string{StoreFile, snapshotDir} {
		_, err := os.Lstat(filepath.Join(dir, name))
		if err != nil && !errors.Is(err, fs.ErrNotExist) {
			return nil, err
		}
		if err == nil {
			out = append(out, name)
		}
	}
	return slices.Clip(out), nil
}
