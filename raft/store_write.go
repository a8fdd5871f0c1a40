package raft

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"time"

	"go.etcd.io/bbolt"

	"hacluster/internal/base/fsutil"
)

const (
	// diskRetryInterval is the time between two attempts to replace a file to which a write has failed.
	diskRetryInterval = 2 * time.Second
	// newFileSuffix marks a replacement that is not complete yet.
	newFileSuffix = ".new"
)

// records holds values with their checksums. It is either the contents of the store or a change, in which a nil value
// deletes its key.
type records map[recordKey][]byte

type recordKey struct{ bucket, key string }

func entryKey(index uint64) recordKey {
	return recordKey{string(logBucket), string(encodeUint64(index))}
}

func confKey(k []byte) recordKey { return recordKey{string(confBucket), string(k)} }

func (r records) setBounds(first, last uint64) {
	r[confKey(boundsKey)] = addChecksum(boundsKey, encodeBounds(first, last))
}

func (r records) apply(change records) {
	for k, v := range change {
		if v == nil {
			delete(r, k)
		} else {
			r[k] = v
		}
	}
}

// writeTo verifies the checksums and stores the records.
func (r records) writeTo(tx *bbolt.Tx) error {
	for _, name := range [][]byte{logBucket, confBucket} {
		b, err := tx.CreateBucketIfNotExists(name)
		if err != nil {
			return err
		}
		b.FillPercent = 0.9 // Entries are appended in order.
	}

	// bbolt needs quadratic time for a large transaction with unsorted keys.
	for _, k := range slices.SortedFunc(maps.Keys(r), func(a, b recordKey) int { return cmp.Compare(a.key, b.key) }) {
		b, key := tx.Bucket([]byte(k.bucket)), []byte(k.key)
		if r[k] == nil {
			if err := b.Delete(key); err != nil {
				return err
			}
			continue
		}
		if _, err := verifyChecksum(key, r[k]); err != nil {
			return err
		}
		if err := b.Put(key, r[k]); err != nil {
			return err
		}
	}
	return nil
}

// write makes a change durable, and then visible to readers. While the library runs, write blocks until the disk works
// or the server stops, so a disk that refuses writes looks to the library like a disk that hangs. The caller holds
// writeMu.
func (s *store) write(what string, change records) error {
	if s.closed {
		return ErrClosed
	}
	now := time.Now()
	s.writeStarted.Store(&now)
	defer s.writeStarted.Store(nil)

	for {
		err := retryWithReserve(filepath.Dir(s.path), func() error { return s.tryWrite(change) })
		if err == nil {
			break
		}
		if !s.live.Load() {
			return s.wrapIOError(what, err)
		}
		if previous := s.diskErr.Swap(&err); previous == nil {
			s.onDiskChange(err)
		}
		select {
		case <-s.stopping:
			return s.wrapIOError(what, err)
		case <-time.After(diskRetryInterval):
		}
	}

	s.contentsMu.Lock()
	s.contents.apply(change)
	s.contentsMu.Unlock()

	s.writeStarted.Store(nil)
	if previous := s.diskErr.Swap(nil); previous != nil {
		s.onDiskChange(nil)
	}
	s.ensureReserve()
	return nil
}

// tryWrite makes one attempt to store a change.
//
// After a failed fsync, Linux marks the unwritten pages as clean. The page cache then shows data that the disk does not
// have, and the next fsync succeeds without writing it. A file is therefore never used again after an error.
func (s *store) tryWrite(change records) error {
	//safeguard:failed-file-reused
	if s.fileErr == nil {
		s.fileErr = catchPanic(func() error { return s.db.Update(change.writeTo) })
		return s.fileErr
	}
	next := maps.Clone(s.contents)
	next.apply(change)
	return s.replaceFile(next)
}

// replaceFile writes contents to a new file, and atomically makes it the file of the store.
func (s *store) replaceFile(contents records) error {
	newPath := s.path + newFileSuffix
	if err := fsutil.Remove(newPath); err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	defer os.Remove(newPath) // A failed attempt must not occupy space.
	db, err := openBolt(newPath, false)
	if err != nil {
		return err
	}
	if err := catchPanic(func() error { return db.Update(contents.writeTo) }); err != nil {
		return errors.Join(err, closeBolt(db, err))
	}

	// Both files stay open during the rename, so that the store is locked at all times. Windows cannot rename open files.
	if runtime.GOOS == "windows" {
		_, _ = db.Close(), closeBolt(s.db, s.fileErr)
		if s.fileErr = fsutil.Rename(newPath, s.path); s.fileErr != nil {
			s.db = db
			return s.fileErr
		}
		reopened, err := openBolt(s.path, false)
		s.db, s.fileErr = cmp.Or(reopened, db), err
		return err
	}
	if err := fsutil.Rename(newPath, s.path); err != nil {
		return errors.Join(err, db.Close())
	}
	_ = closeBolt(s.db, s.fileErr) // The previous file no longer matters.
	s.db = db
	s.fileErr = fsutil.SyncDir(filepath.Dir(s.path))
	return s.fileErr
}

// refreshFile replaces the file at startup. The previous process may have exited after a failed fsync, in which case
// this process has read data that is only in the page cache. Without space for a copy, the file stays in use.
func (s *store) refreshFile() error {
	if err := s.replaceFile(s.contents); err != nil && !isDiskFull(err) {
		return s.wrapIOError("copying the state", err)
	}
	return nil
}

// openBolt opens and locks a file.
func openBolt(path string, readOnly bool) (db *bbolt.DB, err error) {
	err = catchPanic(func() error {
		db, err = bbolt.Open(path, 0o600, &bbolt.Options{Timeout: time.Second, ReadOnly: readOnly})
		return err
	})
	return db, err
}

// closeBolt closes a file whose last write has returned writeErr. After a panic, bbolt may still hold the mutex for
// which Close would wait, so the file stays mapped until the process exits.
func closeBolt(db *bbolt.DB, writeErr error) error {
	if errors.Is(writeErr, errBoltPanic) {
		return nil
	}
	return db.Close()
}
