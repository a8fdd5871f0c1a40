package raft

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"os"

	hraft "github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
	berrors "go.etcd.io/bbolt/errors"
)

// openStore opens the file and verifies all its contents. It creates a missing file only if fresh is true.
// onFailure receives the errors that stop the running library. A failed write is not among them.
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
		return nil, newDamageError(path, errors.New("the file is empty"))
	case errors.Is(err, os.ErrNotExist) && !fresh:
		return nil, fmt.Errorf("%w: %s does not exist, but this node has been a member. "+
			"Starting with an empty state could undo decisions of the cluster. "+
			"If the disk was replaced, run `hactl node rejoin` on this node to rejoin with a new identity", ErrWiped, path)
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
	before, _ := os.Stat(s.path)
	var err error
	s.contents = records{}
	s.db, err = openBolt(s.path, s.readOnly)

	// A running agent releases the lock of a file that it has replaced.
	if after, _ := os.Stat(s.path); err == nil && before != nil && !os.SameFile(before, after) {
		err = errors.Join(berrors.ErrTimeout, s.Close())
	}
	if errors.Is(err, berrors.ErrTimeout) {
		return fmt.Errorf("%w: %s: %w. Check whether another had is running on this machine", ErrStorage, s.path, ErrInUse)
	}
	if err != nil {
		return s.wrapIOError("opening", err)
	}
	if err := s.ensureBuckets(fresh); err != nil {
		return errors.Join(err, s.Close())
	}
	if err := s.verify(); err != nil {
		return errors.Join(newDamageError(s.path, err), s.db.Close())
	}
	return nil
}

// ensureBuckets creates the buckets in a fresh file, and otherwise checks their number.
func (s *store) ensureBuckets(fresh bool) error {
	buckets := 0
	if err := catchPanic(func() error {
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
	empty := records{}
	empty.setBounds(0, 0)
	return s.write("preparing", empty)
}

// verify checks all checksums and that the log has no gaps, and loads the contents.
func (s *store) verify() error {
	return catchPanic(func() error {
		return s.db.View(func(tx *bbolt.Tx) error {
			conf, entries := tx.Bucket(confBucket), tx.Bucket(logBucket)
			if conf == nil || entries == nil {
				return errors.New("its buckets have unexpected names")
			}
			first, last, err := readBounds(conf)
			if err != nil {
				return fmt.Errorf("reading the bounds of the log: %w", err)
			}
			if err := verifyValues(conf); err != nil {
				return err
			}
			lastFSMIndex, err := verifyEntries(entries, first, last)
			if err != nil {
				return err
			}
			s.first.Store(first)
			s.last.Store(last)
			s.lastFSMIndex.Store(lastFSMIndex)
			return tx.ForEach(func(name []byte, b *bbolt.Bucket) error {
				bucket := string(name)
				return b.ForEach(func(k, v []byte) error {
					s.contents[recordKey{bucket, string(k)}] = bytes.Clone(v)
					return nil
				})
			})
		})
	})
}

func readBounds(conf *bbolt.Bucket) (first, last uint64, err error) {
	b, err := verifyChecksum(boundsKey, conf.Get(boundsKey))
	if err != nil {
		return 0, 0, err
	}
	if len(b) != 16 {
		return 0, 0, errChecksum
	}
	return binary.BigEndian.Uint64(b), binary.BigEndian.Uint64(b[8:]), nil
}

func verifyValues(bucket *bbolt.Bucket) error {
	return bucket.ForEach(func(k, v []byte) error {
		_, err := verifyChecksum(k, v)
		return err
	})
}

// verifyEntries checks that the bucket holds exactly the entries from first to last, and that they can be decoded. It
// returns the index of the last entry for the state machine.
func verifyEntries(entries *bbolt.Bucket, first, last uint64) (lastFSMIndex uint64, err error) {
	next := first
	err = entries.ForEach(func(k, v []byte) error {
		if len(k) != 8 || binary.BigEndian.Uint64(k) != next {
			return fmt.Errorf("entry %x found where %d was expected", k, next)
		}
		next++
		var l hraft.Log
		if err := decodeEntry(k, v, &l); err != nil {
			return err
		}
		if isFSMEntry(&l) {
			lastFSMIndex = l.Index
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	wantNext := last + 1
	if first == 0 { // The log is empty.
		wantNext = 0
	}
	if next != wantNext {
		return 0, fmt.Errorf("the log ends at %d, its end is recorded as %d", next-1, last)
	}
	return lastFSMIndex, nil
}
