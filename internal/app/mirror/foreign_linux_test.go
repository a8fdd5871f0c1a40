package mirror

import (
	"fmt"
	"os"
	"testing"
	"time"
)

func TestForeignChangesAreUndoneBeforeAHandover(t *testing.T) {
	db := randomText(1, largeSize)
	for name, isOld := range map[string]bool{"directories that were published": false, "directories that were compared": true} {
		t.Run(name, func(t *testing.T) {
			p := newPair(t)
			for _, name := range []string{"a/b/changed", "a/b/deleted", "a/moved/file", "a/removed/file", "other type"} {
				p.source.write(name, "source")
			}
			p.source.write("a/db", db)
			p.start()
			if p.sync(); isOld {
				p.stop()
				p.start()
			}
			p.compareNow()

			// The final pass follows at once, so no comparison can find these changes.
			release := p.holdCuts()
			p.copy.write("a/b/changed", "foreign")
			p.copy.write("a/extra/file", "foreign")
			p.copy.writeAt("a/db", 0, "foreign")
			check(os.Remove(p.copy.path("a/b/deleted")))
			check(os.Rename(p.copy.path("a/moved"), p.copy.path("renamed")))
			check(os.RemoveAll(p.copy.path("a/removed")))
			check(os.Remove(p.copy.path("other type")))
			p.copy.write("other type/file", "foreign")
			release()
			p.finish()

			p.requireEqual()
			p.requireSetAside(LostDirectory, "a/b/changed", "foreign", "a/extra/file", "foreign", "a/db", "foreign"+db[7:],
				"renamed/file", "source", "other type/file", "foreign")
		})
	}
}

// holdCuts makes the sender wait before its next cut, until release is called.
func (p *pair) holdCuts() (release func()) {
	hold := make(chan struct{})
	p.locked(func() { p.hold = hold })
	hold <- struct{}{}
	p.locked(func() { p.hold = nil })
	return func() { hold <- struct{}{} }
}

func TestForeignFileIsNotOverwritten(t *testing.T) {
	p := newPair(t)
	duringPublication := make(chan func(), 1)
	p.beforePublish = func(bool) error {
		select {
		case change := <-duringPublication:
			change()
		default:
		}
		return nil
	}
	for _, name := range []string{"early", "late", "late and deleted"} {
		p.source.write(name, "old")
	}
	p.start()
	p.sync()

	p.copy.write("early", "foreign")
	p.sync()
	release := p.holdCuts()
	p.source.write("early", "new")
	p.source.write("late", "new")
	check(os.Remove(p.source.path("late and deleted")))

	// The cut that is held is empty, and the next one has the changes.
	duringPublication <- func() {
		duringPublication <- func() {
			p.copy.write("late", "foreign")
			p.copy.write("late and deleted", "foreign")
		}
	}
	release()
	p.sync()
	p.finish()
	p.requireEqual()
	p.requireSetAside(LostDirectory, "early", "foreign", "late", "foreign", "late and deleted", "foreign")
}

func TestOwnChangesAndModesAreNotForeign(t *testing.T) {
	p := newPair(t)
	p.source.write("dir/db", randomText(1, 4*largeSize))
	p.start()
	p.sync()
	change := func() {
		p.source.writeAt("dir/db", 0, "x")
		check(os.Chmod(p.copy.path("dir/db"), 0o644))
		p.sync()
	}
	if n := p.bytesDuring(change); n > 2*blockSize {
		t.Errorf("one byte took %d", n)
	}
	p.requireSetAside(LostDirectory)
}

func TestForeignWriterDoesNotPreventCuts(t *testing.T) {
	p := newPair(t)
	p.start()
	p.sync()
	defer repeat(func(int) {
		_ = os.WriteFile(p.copy.path("log"), []byte("foreign"), 0o644)
		time.Sleep(100 * time.Microsecond)
	})()
	p.await("the file is set aside", func() bool { return p.received.LostFiles > 0 })
	p.source.write("upload", "x")
	if p.sync(); p.copy.read("upload") != "x" {
		t.Error("the copy lacks the upload")
	}
}

func TestManyForeignChangesDamageTheCopy(t *testing.T) {
	p := newPair(t)
	for i := range maxForeignChanges + 1 {
		p.source.write(fmt.Sprint("dir/", i), "")
	}
	p.start()
	p.sync()
	release := p.holdCuts()
	check(os.RemoveAll(p.copy.path("dir")))
	release()
	p.awaitFailure(ErrDamaged)
}
