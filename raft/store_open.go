package raft

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"time"

	hraft "github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

// openStore opens the file and verifies all its contents. It creates a missing file only if fresh is true.
// onFailure receives storage errors that occur while the library is running.
func openStore(path string, fresh bool, onFailure func(error)) (*store, error) {
	return (&store{path: path, onFailure: onFailure}).openChecked(fresh)
}

// openReadOnly opens and verifies an existing file without modifying it.
func openReadOnly(path string) (*store, error) {
	return (&store{path: path, onFailure: func(error) {}, readOnly: true}).openChecked(false)
}

// openChecked rejects a missing, empty or structurally damaged file before bbolt opens it.
func (s *store) openChecked(fresh bool) (*store, error) {
	path := s.path
	fi, err := os.Stat(path)
	switch {
	case err == nil && fi.Size() == 0 && !fresh:
		return nil, newDamageError(path, errors.New("it is empty"))
	case errors.Is(err, os.ErrNotExist) && !fresh:
		return nil, fmt.Errorf("%w: %s does not exist, but this node has been a member. "+
			"If the disk was replaced, run `hactl node rejoin` on this node: it comes back under a new identity; "+
			"starting empty could undo what the cluster has decided", ErrWiped, path)
	case err != nil && !errors.Is(err, os.ErrNotExist):
		return nil, fmt.Errorf("%w: opening %s: %w", ErrStorage, path, err)
	}
	if err == nil && fi.Size() > 0 {
		if err := checkBoltFile(path); err != nil {
			return nil, cmp.Or(asOpenError(err), newDamageError(path, err))
		}
	}
	if err := s.open(fresh); err != nil {
		return nil, err
	}
	return s, nil
}

func (s *store) open(fresh bool) error {
	var err error
	s.db, err = bbolt.Open(s.path, 0o600, &bbolt.Options{Timeout: time.Second, ReadOnly: s.readOnly})
	if errors.Is(err, berrors.ErrTimeout) {
		return fmt.Errorf("%w: %s: %w: is another had running on this machine?", ErrStorage, s.path, ErrInUse)
	}
	if err != nil {
		return s.wrapIOError("opening", err)
	}
	if err := s.ensureBuckets(fresh); err != nil {
		return errors.Join(err, s.db.Close())
	}
	if err := s.verify(); err != nil {
		return errors.Join(newDamageError(s.path, err), s.db.Close())
	}
	return nil
}

// ensureBuckets creates the buckets in a fresh file, and otherwise checks their number.
func (s *store) ensureBuckets(fresh bool) error {
	buckets := 0
	if err := s.catchPanic(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			return tx.ForEach(func([]byte, *bbolt.Bucket) error { buckets++; return nil })
		})
	}); err != nil {
		return newDamageError(s.path, err)
	}
	switch {
	case buckets == 2:
		return nil // verify checks their names.
	case buckets != 0 || !fresh:
		return newDamageError(s.path, errors.New("its buckets are missing"))
	}
	return s.write("preparing", func(tx *bbolt.Tx) error {
		if _, err := tx.CreateBucket(logBucket); err != nil {
			return err
		}
		b, err := tx.CreateBucket(confBucket)
		if err != nil {
			return err
		}
		return b.Put(boundsKey, addChecksum(boundsKey, encodeBounds(0, 0)))
	})
}

// verify checks all checksums and that the log has no gaps, and loads the bounds of the log.
func (s *store) verify() error {
	return s.catchPanic(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			conf, entries := tx.Bucket(confBucket), tx.Bucket(logBucket)
			if conf == nil || entries == nil {
				return errors.New("its buckets have other names")
			}
			b, err := verifyChecksum(boundsKey, conf.Get(boundsKey))
			if err == nil && len(b) != 16 {
				err = errNotSealed
			}
			if err != nil {
				return fmt.Errorf("reading the bounds of the log: %w", err)
			}
			first, last := binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:])
			if err := conf.ForEach(func(k, v []byte) error {
				_, err := verifyChecksum(k, v)
				return err
			}); err != nil {
				return err
			}
			next, seen := first, uint64(0)
			if err := entries.ForEach(func(k, v []byte) error {
				if len(k) != 8 || binary.BigEndian.Uint64(k) != next {
					return fmt.Errorf("entry %x found where %d was expected", k, next)
				}
				next++
				var l hraft.Log
				err := decodeEntry(k, v, &l)
				if isFSMEntry(&l) {
					seen = l.Index
				}
				return err
			}); err != nil {
				return err
			}
			if first == 0 && next != 0 || first != 0 && next != last+1 {
				return fmt.Errorf("the log ends at %d, its end is recorded as %d", next-1, last)
			}
			s.first.Store(first)
			s.last.Store(last)
			s.lastFSMIndex.Store(seen)
			return nil
		})
	})
}
