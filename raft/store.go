package raft

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"sync"
	"sync/atomic"
	"time"

	hraft "github.com/hashicorp/raft"
	"go.etcd.io/bbolt"
)

// StoreFile is the name of the file in the data directory that holds the log, the term and the vote.
const StoreFile = "raft.db"

var (
	logBucket  = []byte("log")
	confBucket = []byte("conf")
	// boundsKey holds the first and last index of the log. It is in confBucket, apart from the entries, so
	// that the loss of entries can be detected.
	boundsKey  = []byte("tail")
	kvPrefix   = []byte("kv:")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
	// The library compares the text of this error.
	errNotFound = errors.New("not found")
)

// store keeps the log, the term and the vote in one bbolt file. bbolt does not checksum data, so each value
// has a checksum that also covers its key. A flipped bit then causes an error instead of changing history.
//
// The file is read only once. The store keeps its contents in memory, so that it depends neither on the disk nor on the
// page cache to replace the file after a failure.
type store struct {
	db        *bbolt.DB
	path      string
	onFailure func(error)
	live      atomic.Bool // set once the library runs; until then, errors are only returned

	// These fields must be set before live.
	stopping     <-chan struct{} // ends the wait for a failed disk
	onDiskChange func(error)     // receives the new value of diskErr when writes begin or cease to fail

	contentsMu sync.RWMutex // never held during I/O
	contents   records      // what has been stored durably; a change also requires writeMu

	closed  bool                  // guarded by writeMu
	fileErr error                 // why db must not be written again, or nil; guarded by writeMu
	diskErr atomic.Pointer[error] // nil unless a failed write is being retried

	readOnly         bool
	reserveCheckedAt time.Time

	writeMu      sync.Mutex                // The library compacts and appends concurrently.
	first, last  atomic.Uint64             // bounds of the log; 0 if it is empty
	lastFSMIndex atomic.Uint64             // last stored entry for which isFSMEntry is true, or 0
	writeStarted atomic.Pointer[time.Time] // nil unless a write is in progress
	logWriteTime atomic.Int64              // duration of the latest StoreLogs
}

// diskHangTimeout is how long a write may take before the disk counts as hung.
const diskHangTimeout = 2 * time.Second

// isHung reports whether the current write has failed or has exceeded diskHangTimeout.
func (s *store) isHung() bool {
	since := s.writeStarted.Load()
	return s.diskErr.Load() != nil || since != nil && time.Since(*since) > diskHangTimeout
}

var (
	_ hraft.LogStore          = (*store)(nil)
	_ hraft.StableStore       = (*store)(nil)
	_ hraft.MonotonicLogStore = (*store)(nil)
)

// isFSMEntry reports whether the entry is passed to the state machine once it is committed.
func isFSMEntry(l *hraft.Log) bool {
	return l.Type == hraft.LogCommand || l.Type == hraft.LogConfiguration
}

// Close closes the file.
func (s *store) Close() error {
	s.writeMu.Lock() // The library does not wait for the goroutines that handle heartbeats.
	defer s.writeMu.Unlock()
	s.closed = true
	return closeBolt(s.db, s.fileErr)
}

// lookup returns a value with its checksum, or nil.
func (s *store) lookup(k recordKey) []byte {
	s.contentsMu.RLock()
	defer s.contentsMu.RUnlock()
	return s.contents[k]
}

// IsMonotonic implements hraft.MonotonicLogStore. It makes the library clear the log instead of leaving a
// gap.
func (s *store) IsMonotonic() bool { return true }

// FirstIndex implements hraft.LogStore.
func (s *store) FirstIndex() (uint64, error) { return s.first.Load(), nil }

// LastIndex implements hraft.LogStore.
func (s *store) LastIndex() (uint64, error) { return s.last.Load(), nil }

// GetLog implements hraft.LogStore.
func (s *store) GetLog(index uint64, l *hraft.Log) error {
	err := s.read(index, l)
	if errors.Is(err, ErrDamaged) {
		return s.failAndExitGoroutine(err)
	}
	return err
}

// read is like GetLog but never exits the goroutine, so code outside the library can call it.
func (s *store) read(index uint64, l *hraft.Log) error {
	v := s.lookup(entryKey(index))
	if v == nil {
		return hraft.ErrLogNotFound
	}
	if err := decodeEntry(encodeUint64(index), v, l); err != nil {
		return newDamageError(s.path, fmt.Errorf("reading entry %d: %w", index, err))
	}
	return nil
}

// StoreLog implements hraft.LogStore.
func (s *store) StoreLog(l *hraft.Log) error { return s.StoreLogs([]*hraft.Log{l}) }

// StoreLogs implements hraft.LogStore. It writes the entries and the new bounds in one durable transaction.
func (s *store) StoreLogs(logs []*hraft.Log) error {
	if len(logs) == 0 {
		return nil
	}
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	first, last := s.first.Load(), s.last.Load()
	change := records{}
	for _, l := range logs {
		//safeguard:store-hole-stored
		if first != 0 && (l.Index < first || l.Index > last+1) {
			err := fmt.Errorf("%w: entry %d does not continue the log %d-%d", ErrStorage, l.Index, first, last)
			s.reportFailure(err)
			return err
		}
		change[entryKey(l.Index)] = encodeEntry(encodeUint64(l.Index), l)
		if first == 0 {
			first = l.Index
		}
		last = max(last, l.Index)
	}
	change.setBounds(first, last)

	began := time.Now()
	if err := s.write("writing the log", change); err != nil {
		return err
	}
	s.logWriteTime.Store(int64(time.Since(began)))
	s.first.Store(first)
	s.last.Store(last)
	for _, l := range logs {
		if isFSMEntry(l) {
			s.lastFSMIndex.Store(max(s.lastFSMIndex.Load(), l.Index))
		}
	}
	return nil
}

// DeleteRange implements hraft.LogStore. The range is inclusive and must be a prefix or a suffix of the log.
func (s *store) DeleteRange(lo, hi uint64) error {
	//safeguard:log-cut-meanwhile 2 lines
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	first, last := s.first.Load(), s.last.Load()
	lo, hi = max(lo, first), min(hi, last)
	if first == 0 || lo > hi {
		return nil
	}
	switch {
	case lo == first && hi == last:
		first, last = 0, 0
	case lo == first:
		first = hi + 1
	case hi == last:
		last = lo - 1
	default:
		//safeguard:store-hole-cut
		return fmt.Errorf("deleting %d-%d would leave a hole in the log %d-%d", lo, hi, first, last)
	}
	change := records{}
	for i := lo; i <= hi; i++ {
		change[entryKey(i)] = nil
	}
	change.setBounds(first, last)

	if err := s.write("truncating the log", change); err != nil {
		return err
	}
	s.first.Store(first)
	s.last.Store(last)
	if s.lastFSMIndex.Load() >= lo { // That entry may have been deleted.
		s.lastFSMIndex.Store(s.findLastFSMIndex(first, last))
	}
	return nil
}

// findLastFSMIndex returns the last index in the range for which isFSMEntry is true, or 0.
func (s *store) findLastFSMIndex(first, last uint64) uint64 {
	for i := last; i >= first && i > 0; i-- {
		var l hraft.Log
		if s.GetLog(i, &l) == nil && isFSMEntry(&l) {
			return i
		}
	}
	return 0
}

// Set implements hraft.StableStore.
func (s *store) Set(k, v []byte) error {
	s.writeMu.Lock()
	defer s.writeMu.Unlock()
	k = append(bytes.Clone(kvPrefix), k...)
	if err := s.write("writing the term and vote", records{confKey(k): addChecksum(k, v)}); err != nil {
		//safeguard:store-vote-unwritten
		return s.failAndExitGoroutine(err)
	}
	return nil
}

// Get implements hraft.StableStore.
func (s *store) Get(k []byte) ([]byte, error) {
	k = append(bytes.Clone(kvPrefix), k...)
	v := s.lookup(confKey(k))
	if v == nil {
		return nil, errNotFound
	}
	b, err := verifyChecksum(k, v)
	if err != nil {
		return nil, s.failAndExitGoroutine(newDamageError(s.path, err))
	}
	return bytes.Clone(b), nil
}

// SetUint64 implements hraft.StableStore.
func (s *store) SetUint64(k []byte, v uint64) error { return s.Set(k, encodeUint64(v)) }

// GetUint64 implements hraft.StableStore.
func (s *store) GetUint64(k []byte) (uint64, error) {
	b, err := s.Get(k)
	if err != nil {
		return 0, err
	}
	if len(b) != 8 {
		return 0, newDamageError(s.path, fmt.Errorf("value %q has %d bytes", k, len(b)))
	}
	return binary.BigEndian.Uint64(b), nil
}
