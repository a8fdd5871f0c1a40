package raft

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	hraft "github.com/hashicorp/raft"
)

// storeContents is everything that the library can read from a store.
type storeContents struct {
	First, Last uint64
	Logs        []hraft.Log
	Term        uint64
	Vote        []byte
}

func readContents(t testing.TB, s *store) storeContents {
	t.Helper()
	c := storeContents{First: s.first.Load(), Last: s.last.Load()}
	for i := c.First; i != 0 && i <= c.Last; i++ {
		var l hraft.Log
		if err := s.GetLog(i, &l); err != nil {
			t.Fatal(err)
		}
		c.Logs = append(c.Logs, l)
	}
	var err error
	if c.Term, err = s.GetUint64([]byte("CurrentTerm")); err != nil && !errors.Is(err, errNotFound) {
		t.Fatal(err)
	}
	if c.Vote, err = s.Get([]byte("LastVoteCand")); err != nil && !errors.Is(err, errNotFound) {
		t.Fatal(err)
	}
	return c
}

func makeEntries(from, to, term uint64) []*hraft.Log {
	var out []*hraft.Log
	for i := from; i <= to; i++ {
		out = append(out, &hraft.Log{Index: i, Term: term, Type: hraft.LogCommand,
			Data: []byte(strings.Repeat(fmt.Sprint("entry ", i, " "), 20)), AppendedAt: time.Unix(0, 12345)})
	}
	return out
}

func mustOpen(t testing.TB, path string, fresh bool) *store {
	t.Helper()
	s, err := openStore(path, fresh, func(err error) { t.Error("fault: ", err) })
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// newPopulatedStore returns the path of a closed store with entries 8 to 36, a term and a vote.
func newPopulatedStore(t testing.TB) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), StoreFile)
	s := mustOpen(t, path, true)
	for i := uint64(1); i <= 40; i += 4 {
		if err := s.StoreLogs(makeEntries(i, i+3, 1)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(s.DeleteRange(1, 7), s.DeleteRange(35, 40), s.StoreLogs(makeEntries(35, 36, 2)),
		s.SetUint64([]byte("CurrentTerm"), 2), s.Set([]byte("LastVoteCand"), []byte("n2")), s.Close()); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestStorePersistsContiguousLog(t *testing.T) {
	t.Parallel()
	path := newPopulatedStore(t)
	s := mustOpen(t, path, false)
	defer s.Close()
	got := readContents(t, s)
	if got.First != 8 || got.Last != 36 || got.Term != 2 || string(got.Vote) != "n2" {
		t.Errorf("got %d-%d, term %d, vote %q", got.First, got.Last, got.Term, got.Vote)
	}
	for i, l := range got.Logs {
		term := uint64(1)
		if i+8 >= 35 {
			term = 2
		}
		if want := *makeEntries(uint64(i+8), uint64(i+8), term)[0]; !reflect.DeepEqual(l, want) {
			t.Errorf("entry %d: got %+v, want %+v", i+8, l, want)
		}
	}
	var l hraft.Log
	if err := s.GetLog(7, &l); !errors.Is(err, hraft.ErrLogNotFound) {
		t.Errorf("a deleted entry: %v", err)
	}
	if err := s.StoreLogs(makeEntries(40, 40, 2)); err == nil {
		t.Error("a hole was stored")
	}
	if err := s.DeleteRange(10, 12); err == nil {
		t.Error("a hole was cut")
	}
	if err := s.DeleteRange(1, 100); err != nil || s.last.Load() != 0 {
		t.Errorf("clearing: %v", err)
	}
	if err := s.StoreLogs(makeEntries(1000, 1001, 3)); err != nil || s.first.Load() != 1000 {
		t.Errorf("beginning anew behind a snapshot: %v", err)
	}
}

func TestOpenStoreRejectsUnusableFiles(t *testing.T) {
	t.Parallel()
	cut := func(path string, size int64) error { return os.Truncate(path, size) }
	for _, tc := range []struct {
		name, text string
		is         error
		corrupt    func(path string) error
	}{
		{"a file that is gone", "disk was replaced", ErrWiped, os.Remove},
		{"an empty file", "empty", ErrStorage, func(p string) error { return cut(p, 0) }},
		{"a file cut to one page", "meta page", ErrStorage, func(p string) error { return cut(p, int64(os.Getpagesize())) }},
		{"a file cut to three pages", "truncated", ErrStorage,
			func(p string) error { return cut(p, 3*int64(os.Getpagesize())) }},
		{"a file cut inside a page", "truncated", ErrStorage,
			func(p string) error { return cut(p, 3*int64(os.Getpagesize())+100) }},
		{"a text file", "meta page", ErrStorage,
			func(p string) error { return os.WriteFile(p, bytes.Repeat([]byte("hello "), 10000), 0o600) }},
		{"zeros", "meta page", ErrStorage, func(p string) error { return os.WriteFile(p, make([]byte, 65536), 0o600) }},
		{"a directory", "directory", ErrStorage,
			func(p string) error { return errors.Join(os.Remove(p), os.Mkdir(p, 0o700)) }},
	} {
		t.Run(tc.name, func(t *testing.T) {
			path := newPopulatedStore(t)
			if err := tc.corrupt(path); err != nil {
				t.Fatal(err)
			}
			before, _ := os.ReadFile(path)
			s, err := openStore(path, false, func(error) {})
			if err == nil {
				s.Close()
				t.Fatal("it was opened")
			}
			if !errors.Is(err, tc.is) || !strings.Contains(err.Error(), tc.text) ||
				!strings.Contains(err.Error(), "hactl node rejoin") || !strings.Contains(err.Error(), path) {
				t.Errorf("got: %v", err)
			}
			if after, _ := os.ReadFile(path); !bytes.Equal(before, after) {
				t.Error("the file was changed")
			}
		})
	}
	t.Run("a file in use", func(t *testing.T) {
		path := newPopulatedStore(t)
		s := mustOpen(t, path, false)
		defer s.Close()
		if _, err := openStore(path, false, func(error) {}); err == nil || !strings.Contains(err.Error(), "another had") {
			t.Errorf("got %v", err)
		}
	})
}

// After any single bit flip, the store must either fail to open or return the original contents.
func TestFlippedBits(t *testing.T) {
	t.Parallel()
	path := newPopulatedStore(t)
	s := mustOpen(t, path, false)
	want := readContents(t, s)
	if err := s.Close(); err != nil {
		t.Fatal(err)
	}
	good, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	const n = 3000
	seed := uint64(time.Now().UnixNano())
	t.Logf("seed %d, %d bytes", seed, len(good))
	rnd := rand.New(rand.NewPCG(seed, 1))
	refused := 0
	for i := range n {
		bad := bytes.Clone(good)
		at := rnd.IntN(len(bad))
		if i%2 == 0 { // Aim half of the flips at page headers.
			at = at/4096*4096 + rnd.IntN(256)
		}
		bit := byte(1) << rnd.IntN(8)
		bad[at] ^= bit
		if err := overwriteFile(path, bad); err != nil {
			t.Fatal(err)
		}
		s, err := openStore(path, false, func(error) {})
		if err != nil {
			refused++
			if !errors.Is(err, ErrStorage) || !strings.Contains(err.Error(), path) {
				t.Fatalf("byte %d bit %#x: %v", at, bit, err)
			}
			continue
		}
		got := readContents(t, s)
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		if !reflect.DeepEqual(got, want) {
			t.Fatalf("byte %d bit %#x: silently another history: %d-%d term %d", at, bit, got.First, got.Last, got.Term)
		}
	}
	if refused < n/10 {
		t.Errorf("only %d of %d flips were noticed: is the test looking at used pages?", refused, n)
	}
	t.Logf("%d of %d refused, the others hit unused bytes", refused, n)
}

// overwriteFile writes data in place. os.WriteFile truncates first, which makes some file systems flush to disk.
func overwriteFile(path string, data []byte) error {
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.Write(data)
	return errors.Join(err, f.Close())
}

func FuzzCheckBoltFile(f *testing.F) {
	b, err := os.ReadFile(newPopulatedStore(f))
	if err != nil {
		f.Fatal(err)
	}
	f.Add(b[:20480], 9000, byte(3))
	f.Add([]byte("x"), 0, byte(0))
	f.Fuzz(func(t *testing.T, data []byte, at int, x byte) {
		if at >= 0 && at < len(data) {
			data[at] ^= x
		}
		path := filepath.Join(t.TempDir(), StoreFile)
		if err := os.WriteFile(path, data, 0o600); err != nil {
			t.Fatal(err)
		}
		_ = checkBoltFile(path) // must not panic
	})
}

// A compacted log cannot replace a lost snapshot, so the node must refuse to start.
func TestDamagedSnapshots(t *testing.T) {
	t.Parallel()
	each := func(pattern string, do func(path string) error) func(dir string) error {
		return func(dir string) error {
			files, err := filepath.Glob(filepath.Join(dir, "snapshots", pattern))
			if err == nil && len(files) == 0 {
				err = errors.New("no such file")
			}
			for _, f := range files {
				err = errors.Join(err, do(f))
			}
			return err
		}
	}
	flip := func(path string) error {
		b, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		b[len(b)/2] ^= 4
		return os.WriteFile(path, b, 0o600)
	}
	for name, corrupt := range map[string]func(dir string) error{
		"all gone":        each("", os.RemoveAll),
		"state flipped":   each("*/state.bin", flip),
		"state cut":       each("*/state.bin", func(p string) error { return os.Truncate(p, 10) }),
		"state gone":      each("*/state.bin", os.Remove),
		"description cut": each("*/meta.json", func(p string) error { return os.Truncate(p, 10) }),
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newCluster(t)
				n := c.add("n1")
				c.must(Bootstrap(n.dir, "n1"))
				c.must(n.start(true))
				r := c.leader().raft
				c.must(r.raft.ReloadConfig(reloadTrailing(r, 1)))
				for i := range 5 {
					n.propose(fmt.Sprint("event ", i))
				}
				c.must(r.raft.Snapshot().Error())
				n.propose("behind the snapshot")
				n.stop()
				c.must(corrupt(n.dir))
				err := n.start(false)
				if err == nil {
					t.Fatalf("it started with %d events", len(n.raft.State().Events))
				}
				if !errors.Is(err, ErrStorage) || !strings.Contains(err.Error(), n.dir) ||
					!strings.Contains(err.Error(), "hactl node rejoin") {
					t.Errorf("got: %v", err)
				}
			})
		})
	}
}

// After a downgrade, a node may have a snapshot in a newer format. It needs an upgrade, not a rejoin.
func TestNewerSnapshotIsNotReportedAsDamage(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t)
		n := c.add("n1")
		c.must(Bootstrap(n.dir, "n1"))
		snaps, err := openSnapshots(n.dir, newLibraryLogger(slog.New(slog.DiscardHandler)))
		c.must(err)
		_, trans := hraft.NewInmemTransport("n1")
		sink, err := snaps.Create(hraft.SnapshotVersionMax, 7, 1, hraft.Configuration{}, 1, trans)
		c.must(err)
		_, err = sink.Write([]byte(`{"format":99,"state":{}}`))
		c.must(errors.Join(err, sink.Close()))
		if err := n.start(false); !errors.Is(err, ErrNewerVersion) || errors.Is(err, ErrDamaged) {
			t.Errorf("got: %v", err)
		}
	})
}

// The library compacts the log in its snapshot goroutine while another goroutine appends.
func TestConcurrentAppendAndCompaction(t *testing.T) {
	t.Parallel()
	path := filepath.Join(t.TempDir(), StoreFile)
	s := mustOpen(t, path, true)
	const last = 300
	cut := make(chan uint64, last)
	var shortens sync.WaitGroup
	shortens.Go(func() {
		for i := range cut {
			if err := s.DeleteRange(s.first.Load(), i); err != nil {
				t.Error(err)
			}
		}
	})
	for i := uint64(1); i <= last; i++ {
		if err := s.StoreLogs(makeEntries(i, i, 1)); err != nil {
			t.Error(err)
			break
		}
		if i > 3 {
			cut <- i - 3
		}
	}
	close(cut)
	shortens.Wait()
	if first, last := s.first.Load(), s.last.Load(); first != last-2 || last != 300 {
		t.Errorf("the log is %d-%d", first, last)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if s, err := openStore(path, false, func(error) {}); err != nil {
		t.Error(err)
	} else if err := s.Close(); err != nil {
		t.Error(err)
	}
}
