package witnessstore

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"hacluster/internal/base/fsutil"
)

// newShare returns two members' views of a directory that contains the value "one", and its version.
func newShare(t *testing.T) (a, b *directory, version Version) {
	t.Helper()
	path := filepath.Join(t.TempDir(), "key")
	a = &directory{path: path, guard: make(fsutil.HangGuard, maxBlockedCalls), link: os.Link}
	b = &directory{path: path, guard: make(fsutil.HangGuard, maxBlockedCalls), link: os.Link}
	return a, b, write(t, a, "", "one")
}

func write(t *testing.T, d *directory, old Version, value string) Version {
	t.Helper()
	version, err := d.Swap(t.Context(), old, []byte(value))
	if err != nil {
		t.Fatalf("writing %q: %v", value, err)
	}
	return version
}

func expectValue(t *testing.T, d *directory, want string) {
	t.Helper()
	if value, _, err := d.Read(t.Context()); string(value) != want {
		t.Errorf("read %q, %v; want %q", value, err, want)
	}
}

func emptyDirectory(t *testing.T, path string) {
	t.Helper()
	if err := errors.Join(os.RemoveAll(path), os.Mkdir(path, 0o755)); err != nil {
		t.Error(err)
	}
}

func TestSwapDoesNotWriteToAnEmptiedDirectory(t *testing.T) {
	for _, when := range []string{"before the swap", "before the link"} {
		a, b, version := newShare(t)
		if when == "before the swap" {
			emptyDirectory(t, a.path)
		} else {
			a.link = func(from, to string) error {
				emptyDirectory(t, a.path)
				return os.Link(from, to)
			}
		}
		if _, err := a.Swap(t.Context(), version, []byte("two")); err == nil {
			t.Errorf("emptied %s: the swap succeeded", when)
		}
		if _, _, err := b.Read(t.Context()); !errors.Is(err, ErrNotFound) {
			t.Errorf("emptied %s: reading: %v", when, err)
		}
	}
}

func TestVersionDoesNotMatchARefilledDirectory(t *testing.T) {
	a, b, version := newShare(t)
	emptyDirectory(t, a.path)
	write(t, b, "", "other")
	if _, err := a.Swap(t.Context(), version, []byte("two")); !errors.Is(err, ErrConflict) {
		t.Errorf("got %v, want a conflict", err)
	}
	expectValue(t, a, "other")
}

func TestDeletedOldFilesDoNotAllowAStaleWrite(t *testing.T) {
	a, b, first := newShare(t)
	write(t, b, write(t, b, first, "two"), "three")
	if err := errors.Join(os.Remove(a.fileName(1)), os.Remove(a.fileName(2))); err != nil {
		t.Fatal(err)
	}
	for _, stale := range []Version{"", first} {
		if _, err := a.Swap(t.Context(), stale, []byte("stale")); err == nil {
			t.Errorf("a write from version %q succeeded", stale)
		}
	}
	expectValue(t, a, "three")
}

func TestInterruptedDeletionExposesNoOutdatedVersion(t *testing.T) {
	a, b, version := newShare(t)
	for i := range 20 {
		version = write(t, a, version, fmt.Sprint("value ", i))
	}
	// A directory that is not empty cannot be removed like a file, so the deletion stops there.
	if err := errors.Join(os.Remove(a.fileName(5)), os.MkdirAll(filepath.Join(a.fileName(5), "x"), 0o755)); err != nil {
		t.Fatal(err)
	}
	if err := a.delete(t.Context()); err == nil {
		t.Fatal("the deletion was not interrupted")
	}
	expectValue(t, b, "value 19")
}

func TestLinkErrors(t *testing.T) {
	errIO := errors.New("input/output error")
	for name, c := range map[string]struct{ reported, want error }{
		"the response was lost":    {errIO, errIO},
		"the request was repeated": {fs.ErrExist, nil},
	} {
		a, b, version := newShare(t)
		a.link = func(from, to string) error { return errors.Join(os.Link(from, to), c.reported) }
		if _, err := a.Swap(t.Context(), version, []byte("two")); !errors.Is(err, c.want) {
			t.Errorf("%s: got %v, want %v", name, err, c.want)
		}
		expectValue(t, b, "two")
	}
}

func TestHangingShareBlocksFewThreadsAndLateWritesLose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b, version := newShare(t)
		var blocked atomic.Int32
		recovered := make(chan struct{})
		a.link = func(from, to string) error {
			blocked.Add(1)
			<-recovered
			return os.Link(from, to)
		}
		for i := range maxBlockedCalls + 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			if _, err := a.Swap(ctx, version, []byte{byte(i)}); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("writing to a hanging share: %v", err)
			}
			cancel()
		}
		if blocked.Load() != maxBlockedCalls {
			t.Errorf("%d calls are blocked, want %d", blocked.Load(), maxBlockedCalls)
		}
		write(t, b, write(t, b, version, "two"), "three")
		close(recovered)
		synctest.Wait()
		expectValue(t, a, "three")
		if files, _ := os.ReadDir(a.path); len(files) != 3 {
			t.Errorf("want only the three versions, got %v", files)
		}
	})
}
