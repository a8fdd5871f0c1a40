package mirror

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"
)

func TestCopyFollowsSource(t *testing.T) {
	p := newPair(t)
	p.source.write("a/b/small", "one")
	p.source.write("empty", "")
	p.source.write("not \xff UTF-8\n", "two")
	p.source.write("large", randomText(1, largeSize+5))
	check(os.Symlink("/etc", p.source.path("a/link")))
	check(unix.Chmod(p.source.path("a/b"), 0o1770))
	check(os.Chtimes(p.source.path("empty"), time.Time{}, time.Unix(1e9, 123)))
	check(os.Chmod(p.source.path("."), 0o710))
	p.start()
	p.sync()
	p.requireEqual()
	if mode := p.copy.stat(".").mode; mode != unix.S_IFDIR|0o710 {
		t.Errorf("the top directory has mode %o", mode)
	}
	p.await("an empty cut", func() bool { return !p.acked.HasChanges })

	check(os.Rename(p.source.path("a"), p.source.path("moved")))
	p.source.write("a", "now a file")
	check(os.Remove(p.source.path("empty")))
	p.sync()
	p.source.write("moved/b/small", "three")
	p.finish()
	p.requireEqual()
	p.requireSetAside(LostDirectory)
	p.requireSetAside(replacedDirectory)
	if !p.acked.IsFinal || string(p.common.Label) != "final=true" || !cmp.Equal(p.acked, p.common) {
		t.Errorf("the sender reported %+v, and the receiver %+v", p.acked, p.common)
	}
	if left := snapshot(string(p.copy)+"/work/"+spoolName, false); len(left) > 0 {
		t.Errorf("the spool still has %q", left)
	}
}

func TestSpecialFiles(t *testing.T) {
	p := newPair(t)
	p.source.write("program", "x")
	check(unix.Chmod(p.source.path("program"), 0o6755))
	check(unix.Mkfifo(p.source.path("pipe"), 0o600))
	p.source.write("sparse", "x")
	p.source.writeAt("sparse", 1<<30, "y")
	p.source.write("read-only/file", "old")
	check(os.Chmod(p.source.path("read-only"), 0o555))
	p.start()
	p.sync()
	p.source.write("read-only/file", "new")
	p.finish()

	if mode := p.copy.stat("program").mode; mode != unix.S_IFREG|0o755 {
		t.Errorf("the program has mode %o", mode)
	}
	if mode := p.copy.stat("read-only").mode; mode != unix.S_IFDIR|0o555 || p.copy.read("read-only/file") != "new" {
		t.Errorf("the read-only directory has mode %o, and its file %q", mode, p.copy.read("read-only/file"))
	}
	if p.copy.stat("pipe").exists() {
		t.Error("the pipe was copied")
	}
	var st unix.Stat_t
	if check(unix.Stat(p.copy.path("sparse"), &st)); st.Size != 1<<30+1 || st.Blocks*512 > 8<<20 {
		t.Errorf("the sparse file has %d bytes in %d sectors", st.Size, st.Blocks)
	}
}

func TestOnlyChangedBlocksAreSent(t *testing.T) {
	p := newPair(t)
	p.source.write("db", randomText(1, 4*largeSize))
	p.start()
	p.sync()
	inode := p.copy.stat("db").inode
	if n := p.bytesDuring(func() { p.source.writeAt("db", largeSize, "x") }); n > 2*blockSize {
		t.Errorf("one byte took %d", n)
	}
	p.stop()
	if n := p.bytesDuring(func() { p.source.writeAt("db", 0, "y"); p.start() }); n > 2*blockSize {
		t.Errorf("one byte took %d after a new connection", n)
	}
	p.finish()
	p.requireEqual()
	p.requireSetAside(LostDirectory)
	if p.copy.stat("db").inode != inode {
		t.Error("the file was not patched in place")
	}
}

func TestFormerOwnerKeepsWhatItHadNotSent(t *testing.T) {
	p := newPair(t)
	db := randomText(1, 2*largeSize)
	p.source.write("db", db)
	p.source.write("deleted later", "both had it")
	p.source.write("same size", "aaaa")
	outside := string(p.source) + "/prepared"
	check(os.Mkdir(outside, 0o755))
	check(os.WriteFile(outside+"/file", []byte("old, but never sent"), 0o644))
	p.start()
	p.sync()
	p.stop()

	p.source.write("upload 1", "unsent")
	p.source.writeAt("db", 0, "unsent")
	check(os.Rename(outside, p.source.path("prepared")))
	mtime := time.Unix(0, p.source.stat("same size").mtime)
	p.source.write("same size", "bbbb")
	check(os.Chtimes(p.source.path("same size"), mtime, mtime))

	p.swap()
	p.source.write("upload 1", "of the new owner")
	p.source.write("prepared/other", "x")
	p.source.writeAt("db", largeSize, "new")
	check(os.Remove(p.source.path("deleted later")))
	p.start()
	p.finish()
	p.requireEqual()
	p.requireSetAside(LostDirectory, "upload 1", "unsent", "db", "unsent"+db[6:], "same size", "bbbb", "prepared/file", "old, but never sent")
	p.requireSetAside(replacedDirectory, "deleted later", "both had it")

	dir, closeDir := p.copy.open()
	defer closeDir()
	lost := must(ListLost(dir.Work))
	if lost.Count != 4 || lost.Bytes != int64(len(db))+29 || len(lost.Paths) != 4 || p.received.LostFiles != 4 {
		t.Errorf("got %+v and %+v", lost, p.received)
	}
	must(os.Stat(string(p.copy) + "/work/" + LostDirectory + "/" + lost.Paths[0]))
}

func TestPlannedMovesLoseNothing(t *testing.T) {
	p := newPair(t)
	p.source.write("dir/db", randomText(1, largeSize))
	for i := range 4 {
		p.start()
		p.sync()
		p.source.write("dir/file", fmt.Sprint(i))
		p.finish()
		p.swap()
		p.source.write("dir/file", "after the start")
		p.source.writeAt("dir/db", 0, fmt.Sprint(i))
		p.requireSetAside(LostDirectory)
	}
}

func TestEverythingIsLostWithoutProof(t *testing.T) {
	for name, forget := range map[string]func(*pair){
		"no common cut":     func(p *pair) { p.common = Cut{} },
		"group was offline": func(p *pair) { p.wasOffline = true },
		"owner was reverted": func(p *pair) {
			p.common.SenderTime, p.common.ReceiverTime = time.Now().Add(-time.Hour), time.Now().Add(-time.Hour)
		},
		// No change on the owner explains the differences.
		"owner has not changed": func(p *pair) { p.common.SenderTime = time.Now().Add(time.Hour) },
	} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			db := randomText(1, largeSize)
			p.source.write("db", db)
			p.source.write("dir/file", "gone")
			p.source.write("same", "same")
			p.source.write("same and large", db)
			p.start()
			p.sync()
			p.stop()
			p.source.writeAt("db", 0, "older")
			check(os.RemoveAll(p.source.path("dir")))
			check(os.Chtimes(p.source.path("same"), time.Time{}, time.Unix(1, 0)))
			check(os.Chtimes(p.source.path("same and large"), time.Time{}, time.Unix(1, 0)))
			forget(p)
			p.start()
			p.finish()
			p.requireEqual()
			p.requireSetAside(LostDirectory, "db", db, "dir/file", "gone")
		})
	}
}

func TestRoutineComparisonSetsAsideForeignChanges(t *testing.T) {
	p := newPair(t)
	p.source.write("changed", "source")
	p.source.write("dir/file", "source")
	p.start()
	p.sync()

	// A write through a hard link that is outside the directory causes no event there.
	outside := string(p.copy) + "/link"
	check(os.Link(p.copy.path("changed"), outside))
	check(os.WriteFile(outside, []byte("foreign"), 0o644))
	check(os.Chmod(p.copy.path("dir"), 0o700))
	p.compareNow()
	p.requireEqual()
	p.requireSetAside(LostDirectory, "changed", "foreign")
}

func TestRoutineComparisonBesideWriterLosesNothing(t *testing.T) {
	p := newPair(t)
	for i := range 2 * maxBatch {
		p.source.write(fmt.Sprint("flat/", i), "")
	}
	p.start()
	p.sync()
	stop := repeat(func(i int) {
		p.source.write(fmt.Sprint("flat/new", i%50), fmt.Sprint(i))
		_ = os.Remove(p.source.path(fmt.Sprint("flat/", i)))
		time.Sleep(100 * time.Microsecond)
	})
	for i := range 3 {
		p.compare <- struct{}{}
		p.await("the comparison", func() bool { return p.comparisons > i+1 })
	}
	stop()
	p.finish()
	p.requireEqual()
	p.requireSetAside(LostDirectory)
}

// repeat calls a function in the background until stop is called.
func repeat(f func(i int)) (stop func()) {
	var isStopped atomic.Bool
	var running sync.WaitGroup
	running.Go(func() {
		for i := 0; !isStopped.Load(); i++ {
			f(i)
		}
	})
	return func() {
		isStopped.Store(true)
		running.Wait()
	}
}

func TestChangedCopyIsNotPatched(t *testing.T) {
	p := newPair(t)
	db := randomText(1, largeSize)
	p.source.write("db", db)
	p.start()
	p.sync()
	p.copy.writeAt("db", 0, "foreign")
	p.source.writeAt("db", blockSize, "x")
	p.finish()
	p.requireEqual()
	p.requireSetAside(LostDirectory, "db", "foreign"+db[7:])
}

func TestLocalDataStays(t *testing.T) {
	p := newPair(t)
	p.leftOut = []string{"app/cache", "app/id", "logs"}
	for _, name := range []string{"app/cache/x", "app/id", "app/data", "logs/x", ".had-mirror/x", "lost+found/x"} {
		p.source.write(name, "source")
	}
	p.copy.write("app/cache/y", "copy")
	p.copy.write("app/id", "copy")
	p.copy.write(".had-mirror/y", "copy")
	local := slices.Clone(snapshot(p.copy.path("."), false))
	p.start()
	p.compareNow()
	if p.copy.read("app/data") != "source" || !p.copy.stat("logs").isDir() {
		t.Fatalf("the copy has %q", snapshot(p.copy.path("."), false))
	}
	check(os.RemoveAll(p.source.path("app")))
	p.finish()
	check(os.Remove(p.copy.path("logs"))) // It must be empty.
	if diff := cmp.Diff(local, snapshot(p.copy.path("."), false)); diff != "" {
		t.Error(diff)
	}
	p.requireSetAside(LostDirectory)
}

func TestUnreadableFileIsNoDeletion(t *testing.T) {
	p := newPair(t)
	p.source.write("file", "one")
	p.source.write("dir/file", "two")
	p.start()
	p.sync()
	check(os.Chmod(p.source.path("file"), 0))
	check(os.Chmod(p.source.path("dir"), 0))
	p.sync()
	p.stop()
	p.start()
	p.sync()
	want := Findings{2, []Finding{{"dir", Unreadable}, {"file", Unreadable}}}
	p.await("the findings", func() bool { return cmp.Equal(p.sent.LeftOut, want) })
	if p.copy.read("file") != "one" || p.copy.read("dir/file") != "two" {
		t.Fatalf("the copy has %q", snapshot(p.copy.path("."), false))
	}

	// The copy of a left-out file is never compared, so it is kept when the owner deletes its own.
	check(os.Remove(p.source.path("file")))
	check(os.Chmod(p.source.path("dir"), 0o755))
	p.source.write("dir/new", "three")
	p.finish()
	p.requireEqual()
	p.requireSetAside(LostDirectory, "file", "one")
	if p.sent.LeftOut.Count != 0 {
		t.Errorf("still left out: %v", p.sent.LeftOut)
	}
}

func TestReplacedDirectoryHasNoCut(t *testing.T) {
	p := newPair(t)
	p.source.write("file", "x")
	p.start()
	p.sync()
	check(os.Rename(p.source.path("."), string(p.source)+"/moved"))
	check(os.Mkdir(p.source.path("."), 0o755))
	p.awaitFailure(ErrReplaced)
	if p.copy.read("file") != "x" {
		t.Error("the copy has lost its file")
	}
}

func TestLinksInTheCopyAreNotFollowed(t *testing.T) {
	p := newPair(t)
	outside := newSide(memoryDir(t))
	outside.write("file", "outside")
	before := snapshot(string(outside), true)
	p.source.write("dir/file", "one")
	p.source.write("db", randomText(1, largeSize))
	p.start()
	p.sync()
	check(os.RemoveAll(p.copy.path("dir")))
	check(os.Remove(p.copy.path("db")))
	check(os.Symlink(outside.path("."), p.copy.path("dir")))
	check(os.Symlink(outside.path("file"), p.copy.path("db")))
	check(os.Symlink(outside.path("."), string(p.copy)+"/work/"+LostDirectory))
	p.source.write("dir/file", "two")
	p.source.writeAt("db", 0, "x")
	p.compareNow()
	p.requireEqual()
	if diff := cmp.Diff(before, snapshot(string(outside), true)); diff != "" {
		t.Error(diff)
	}
}

func TestHardLinksBecomeSeparateFiles(t *testing.T) {
	p := newPair(t)
	p.source.write("dir/a", randomText(1, largeSize))
	p.start()
	p.sync()
	check(os.Link(p.source.path("dir/a"), p.source.path("b")))
	p.sync()
	for _, name := range []string{"b", "dir/a"} {
		p.source.writeAt(name, 0, name)
		p.sync()
		p.requireEqual()
	}
	p.finish()

	// The former owner still has the links, and a patch of one name must not change the other.
	p.swap()
	p.start()
	p.sync()
	p.source.writeAt("b", 0, "only b")
	p.finish()
	p.requireEqual()
	p.requireSetAside(LostDirectory)
}

func TestMappedFileIsMirrored(t *testing.T) {
	p := newPair(t)
	p.source, p.findWriters = newSide(diskDir(t)), true
	p.source.write("mapped\n", strings.Repeat(".", 3*blockSize))
	p.start()
	p.sync()
	file := must(os.OpenFile(p.source.path("mapped\n"), os.O_RDWR, 0))
	memory := must(unix.Mmap(int(file.Fd()), 0, 3*blockSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED))
	defer unix.Munmap(memory)
	check(file.Close())
	for _, c := range []byte("abc") {
		memory[blockSize] = c
		p.sync()
		if got := p.copy.read("mapped\n")[blockSize]; got != c {
			t.Fatalf("the copy has %q instead of %q", got, c)
		}
	}
	p.stop()
}

func TestOnlyTheTailOfALogIsRead(t *testing.T) {
	p := newPair(t)
	p.findWriters = true
	log := must(os.OpenFile(p.source.path("log"), os.O_WRONLY|os.O_CREATE, 0o644))
	must(log.WriteString(randomText(1, largeSize)))
	p.start()
	p.sync()

	// This change is what the heuristic misses until the file is closed.
	must(log.WriteAt([]byte("header"), 0))
	p.sync()
	must(log.WriteString("line"))
	p.sync()
	if got := p.copy.read("log"); strings.HasPrefix(got, "header") || !strings.HasSuffix(got, "line") {
		t.Errorf("the copy begins with %q and ends with %q", got[:6], got[len(got)-4:])
	}
	check(log.Close())
	p.sync()
	p.requireEqual()
}

func TestFindWriters(t *testing.T) {
	s, other := newSide(memoryDir(t)), newSide(memoryDir(t))
	for name, flags := range map[string]int{"reader": os.O_RDONLY, "dir/log": os.O_WRONLY | os.O_APPEND,
		"preallocated": os.O_WRONLY, "database": os.O_RDWR | os.O_APPEND} {
		for _, dir := range []side{s, other} {
			dir.write(name, "content")
			defer must(os.OpenFile(dir.path(name), flags, 0)).Close()
		}
	}
	dir, closeDir := s.open()
	defer closeDir()
	got := must(FindWriters(dir.Root))
	slices.SortFunc(got, func(a, b Writer) int { return strings.Compare(a.Path, b.Path) })
	pid := os.Getpid()
	want := []Writer{{PID: pid, Path: "database"}, {PID: pid, Path: "dir/log", IsAppendOnly: true}, {PID: pid, Path: "preallocated"}}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
}

func TestOverflowDeletesNothing(t *testing.T) {
	p := newPair(t)
	p.source.write("deleted", "x")
	p.tuning.maxDirty = 100
	var hold sync.Mutex
	isHeld := make(chan struct{}, 1)
	p.beforePublish = func(bool) error {
		if !hold.TryLock() {
			isHeld <- struct{}{}
			hold.Lock()
		}
		hold.Unlock()
		return nil
	}
	p.start()
	p.sync()

	hold.Lock()
	<-isHeld
	check(os.Remove(p.source.path("deleted")))
	for i := range p.tuning.maxDirty {
		name := p.source.path(fmt.Sprint(i))
		check(errors.Join(unix.Mknod(name, unix.S_IFREG|0o600, 0), unix.Unlink(name)))
	}
	p.source.write("new", "y")
	hold.Unlock()
	p.finish()
	p.requireEqual()
	p.requireSetAside(LostDirectory)
	p.requireSetAside(replacedDirectory, "deleted", "x")
}

func TestRefusedPublicationChangesNothing(t *testing.T) {
	p := newPair(t)
	p.source.write("file", "old")
	p.start()
	p.sync()
	p.stop()
	p.source.write("file", "new")
	refusal := errors.New("the service runs here")
	p.beforePublish = func(bool) error { return refusal }
	p.start()
	p.awaitFailure(refusal)

	dir, closeDir := p.copy.open()
	defer closeDir()
	if err := FinishPlan(dir, func(Cut) error { return errors.New("there was a plan") }); err != nil || p.copy.read("file") != "old" {
		t.Errorf("the copy has %q: %v", p.copy.read("file"), err)
	}
}

func TestFirstCopyResumes(t *testing.T) {
	p := newPair(t)
	const files, size = 20, 50_000
	for i := range files {
		p.source.write(fmt.Sprint("dir/", i), randomText(uint64(i), size))
	}
	interruption, publications := errors.New("interrupted"), 0
	p.partialInterval = 0
	p.beforePublish = func(isPartial bool) error {
		if publications++; isPartial && publications == files-2 {
			return interruption
		}
		return nil
	}
	p.start()
	p.awaitFailure(interruption)
	if n := p.bytesDuring(p.start); n > 4*size {
		t.Errorf("the rest took %d bytes", n)
	}
	p.finish()
	p.requireEqual()
	p.requireSetAside(LostDirectory)
	if p.sent.DoneBytes != files*size || p.sent.TotalBytes != files*size || p.sent.IsCatchingUp {
		t.Errorf("the progress is %+v", p.sent)
	}
}

func TestFinalPassGivesUp(t *testing.T) {
	t.Run("without progress", func(t *testing.T) {
		p := newPair(t)
		p.tuning.finalLimit = 50 * time.Millisecond
		p.beforePublish = func(bool) error { <-p.ended; return nil }
		p.start()
		close(p.final)
		p.awaitFailure(ErrStalled)
	})
	t.Run("if files still change", func(t *testing.T) {
		p := newPair(t)
		p.tuning.finalLimit = time.Second
		p.onWriters = func() []Writer {
			// Each query finds another mapped file, which prevents the cut.
			name := fmt.Sprint(time.Now().UnixNano())
			p.source.write(name, "")
			time.Sleep(10 * time.Millisecond)
			return []Writer{{Path: name, IsMapped: true}}
		}
		p.start()
		close(p.final)
		p.awaitFailure(ErrStillChanging)
		if p.sent.BusyFile == "" {
			t.Error("no file is named as busy")
		}
	})
}

func TestReplacedFilesExpireButLostFilesStay(t *testing.T) {
	p := newPair(t)
	for _, name := range []string{"lost/1/a", "replaced/1/b", "replaced/2/c"} {
		p.copy.write("../work/"+name, "x")
	}
	for _, name := range []string{"lost/1", "replaced/1"} {
		check(os.Chtimes(p.copy.path("../work/"+name), time.Time{}, time.Now().Add(-replacedLifetime-time.Hour)))
	}
	p.start()
	p.sync()
	p.finish()
	p.requireSetAside(LostDirectory, "a", "x")
	p.requireSetAside(replacedDirectory, "c", "x")
}

func TestReadOnlyFiles(t *testing.T) {
	p := newPair(t)
	p.source.write("outer/inner/db", randomText(1, largeSize))
	p.source.write("outer/removed/file", "x")
	db := must(os.OpenFile(p.source.path("outer/inner/db"), os.O_WRONLY, 0))
	defer db.Close()
	for _, name := range []string{"outer/inner/db", "outer/inner", "outer/removed", "outer"} {
		check(os.Chmod(p.source.path(name), 0o555))
	}
	p.start()
	p.sync()
	must(db.WriteString("patched"))
	p.sync()
	p.requireEqual()

	p.stop()
	check(errors.Join(os.Chmod(p.source.path("outer"), 0o755), os.Chmod(p.source.path("outer/removed"), 0o755),
		os.RemoveAll(p.source.path("outer/removed")), os.Chmod(p.source.path("outer"), 0o555)))
	p.start()
	p.finish()
	p.requireEqual()
}

func TestTooManyLeftOutFilesAreRefused(t *testing.T) {
	p := newPair(t)
	for i := range MaxLeftOut + 1 {
		check(unix.Mknod(p.source.path(fmt.Sprint(i)), unix.S_IFREG, 0))
	}
	p.start()
	p.awaitFailure(ErrTooLarge)
}

func TestTooManyFilesAreRefusedBeforeTheyAreCopied(t *testing.T) {
	p := newPair(t)
	p.tuning.maxFiles, p.partialInterval = 2*maxBatch, 0
	for i := range p.tuning.maxFiles + 1 {
		p.source.write(fmt.Sprint(i), "")
	}

	// The first copy does not get beyond its first file.
	p.beforePublish = func(bool) error {
		select {
		case <-p.ended:
		case <-time.After(patience):
			t.Error("the sender has waited for the copy")
		}
		return errors.New("no publication")
	}
	p.start()
	p.awaitFailure(ErrTooLarge)
}
