package mirror

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	gocmp "github.com/google/go-cmp/cmp"

	"hacluster/internal/base/testutil"
)

const patience = 2 * time.Minute

var quickTuning = tuning{pause: 2 * time.Millisecond, idleCut: 5 * time.Millisecond, finalLimit: patience, compare: time.Hour,
	maxDirty: defaultTuning.maxDirty, maxFiles: MaxFiles}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

// memoryDir keeps the machine's disk out of a test, because a publication flushes a whole file system.
func memoryDir(t testing.TB) string {
	dir := must(os.MkdirTemp("/dev/shm", "had-mirror-"))
	t.Cleanup(func() {
		_ = filepath.WalkDir(dir, func(p string, d fs.DirEntry, _ error) error {
			if d != nil && d.IsDir() {
				_ = os.Chmod(p, 0o700)
			}
			return nil
		})
		check(os.RemoveAll(dir))
	})
	return dir
}

// diskDir is not on tmpfs, which does not update the times of mapped files.
func diskDir(t testing.TB) string {
	dir := must(os.MkdirTemp("/var/tmp", "had-mirror-"))
	t.Cleanup(func() { check(os.RemoveAll(dir)) })
	return dir
}

// A side is one machine: a directory with the subdirectories data and work.
type side string

func newSide(dir string) side {
	check(os.MkdirAll(dir+"/data", 0o755))
	check(os.MkdirAll(dir+"/work", 0o700))
	return side(dir)
}

func (s side) path(p string) string { return filepath.Join(string(s), "data", p) }

func (s side) open() (d Directory, closeAll func()) {
	d = Directory{Root: must(os.Open(s.path("."))), Path: s.path("."), Work: must(os.Open(string(s) + "/work"))}
	return d, func() { check(errors.Join(d.Root.Close(), d.Work.Close())) }
}

func (s side) write(p, content string) {
	check(os.MkdirAll(filepath.Dir(s.path(p)), 0o755))
	check(os.WriteFile(s.path(p), []byte(content), 0o644))
}

func (s side) writeAt(p string, offset int64, content string) {
	f := must(os.OpenFile(s.path(p), os.O_WRONLY, 0))
	must(f.WriteAt([]byte(content), offset))
	check(f.Close())
}

func (s side) read(p string) string {
	content, _ := os.ReadFile(s.path(p))
	return string(content)
}

func (s side) stat(p string) status { return must(statAt(-1, s.path(p))) }

// setAside returns the contents of the files in a subdirectory of the work directory, by their original paths.
func (s side) setAside(name string) map[string][]string {
	files := map[string][]string{}
	top := string(s) + "/work/" + name
	_ = filepath.WalkDir(top, func(p string, d fs.DirEntry, err error) error {
		if err == nil && !d.IsDir() {
			_, original, _ := strings.Cut(p[len(top)+1:], "/")
			content, _ := os.ReadFile(p)
			files[original] = append(files[original], string(content))
		}
		return nil
	})
	return files
}

// snapshot describes every file below a directory in one line.
func snapshot(dir string, withTimes bool) (lines []string) {
	check(filepath.WalkDir(dir, func(p string, d fs.DirEntry, err error) error {
		if err != nil || p == dir {
			return err
		}
		info := must(d.Info())
		line := fmt.Sprintf("%q %v", p[len(dir)+1:], info.Mode())
		if info.Mode().IsRegular() {
			line += fmt.Sprintf(" %d %x", info.Size(), sumFile(-1, p, 0, new([blockSize]byte)))
			if withTimes {
				line += fmt.Sprint(" ", info.ModTime().UnixNano())
			}
		} else if !info.IsDir() {
			target, _ := os.Readlink(p)
			line += " " + target
		}
		lines = append(lines, line)
		return nil
	}))
	return lines
}

func randomText(seed uint64, size int) string {
	data := make([]byte, size)
	must(rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)}).Read(data))
	return string(data)
}

// A pair runs both sides in this process, and plays their agents.
type pair struct {
	t               testing.TB
	source, copy    side
	tuning          tuning
	partialInterval time.Duration
	leftOut         []string
	groups          [2]map[string]uint32 // of the sender and of the receiver
	wasOffline      bool
	findWriters     bool
	beforePublish   func(isPartial bool) error
	onWriters       func() []Writer

	compare, final chan struct{}
	cancel         func()
	running        sync.WaitGroup
	ended          chan struct{} // closed when either side has returned

	mu                  sync.Mutex
	hold                chan struct{} // see holdCuts
	common, acked       Cut
	comparisons         int
	wireBytes           int
	sendErr, receiveErr error
	sent                SendProgress
	received            ReceiveProgress
}

func newPair(t testing.TB) *pair {
	p := &pair{t: t, source: newSide(memoryDir(t)), copy: newSide(memoryDir(t)), tuning: quickTuning, partialInterval: time.Hour}
	t.Cleanup(p.stop)
	return p
}

func (p *pair) locked(f func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f()
}

type pairSender struct {
	*pair
	root *os.File
}

func (p pairSender) Writers() ([]Writer, error) {
	if p.onWriters != nil {
		return p.onWriters(), nil
	} else if !p.findWriters {
		return nil, nil
	}
	return FindWriters(p.root)
}
func (p pairSender) Label(isFinal bool) ([]byte, error) {
	var hold chan struct{}
	if p.locked(func() { hold = p.hold }); hold != nil {
		<-hold
		<-hold
	}
	return fmt.Append(nil, "final=", isFinal), nil
}
func (p pairSender) Acknowledged(c Cut) error       { p.locked(func() { p.acked = c }); return nil }
func (p pairSender) Compared() error                { p.locked(func() { p.comparisons++ }); return nil }
func (p pairSender) Progress(progress SendProgress) { p.locked(func() { p.sent = progress }) }

type pairReceiver struct{ *pair }

func (p pairReceiver) BeforePublish(isPartial bool) error {
	if p.beforePublish == nil {
		return nil
	}
	return p.beforePublish(isPartial)
}

func (p pairReceiver) Published(c Cut) error {
	p.locked(func() { p.common = c })
	return nil
}
func (p pairReceiver) Progress(progress ReceiveProgress) { p.locked(func() { p.received = progress }) }

type countingConn struct {
	net.Conn
	pair *pair
}

func (c countingConn) Write(b []byte) (int, error) {
	c.pair.locked(func() { c.pair.wireBytes += len(b) })
	return c.Conn.Write(b)
}

func (p *pair) start() {
	ctx, cancel := context.WithCancel(context.Background())
	p.compare, p.final, p.cancel, p.ended, p.acked = make(chan struct{}), make(chan struct{}), cancel, make(chan struct{}), Cut{}
	ended, common := p.ended, p.common
	end := sync.OnceFunc(func() { close(ended) })
	a, b := net.Pipe()
	source, closeSource := p.source.open()
	target, closeTarget := p.copy.open()
	source.LeftOut, target.LeftOut, source.Groups, target.Groups = p.leftOut, p.leftOut, p.groups[0], p.groups[1]
	p.running.Go(func() {
		defer end()
		defer closeSource()
		p.sendErr = send(ctx, countingConn{a, p}, SendOptions{Directory: source, Agent: pairSender{p, source.Root},
			CommonCut: common.SenderTime, Compare: p.compare, Final: p.final}, p.tuning)
	})
	p.running.Go(func() {
		defer end()
		defer closeTarget()
		p.receiveErr = receive(ctx, b, ReceiveOptions{Directory: target, Agent: pairReceiver{p}, CommonCut: common.ReceiverTime,
			IsIncomplete: common.ReceiverTime.IsZero(), WasOffline: p.wasOffline}, p.partialInterval)
	})
}

// stop ends the connection. Every later change of a file counts as later than the last cut.
func (p *pair) stop() {
	if p.cancel != nil {
		p.cancel()
		p.running.Wait()
	}
}

// swap makes the copy the source.
func (p *pair) swap() {
	p.source, p.copy = p.copy, p.source
	p.common.SenderTime, p.common.ReceiverTime = p.common.ReceiverTime, p.common.SenderTime
}

func (p *pair) await(what string, isTrue func() bool) {
	p.t.Helper()
	for deadline := time.Now().Add(patience); ; time.Sleep(time.Millisecond) {
		var isDone bool
		if p.locked(func() { isDone = isTrue() }); isDone {
			return
		}
		if isRequested(p.ended) || time.Now().After(deadline) {
			p.stop()
			p.t.Fatalf("waiting for %s: sender: %v; receiver: %v", what, p.sendErr, p.receiveErr)
		}
	}
}

// sync waits for a cut that has every change so far.
func (p *pair) sync() {
	p.t.Helper()
	now := time.Now()
	p.await("a cut", func() bool { return p.acked.SenderTime.After(now) })
}

func (p *pair) compareNow() {
	p.t.Helper()
	p.sync()
	before := p.comparisons
	p.compare <- struct{}{}
	p.await("the comparison", func() bool { return p.comparisons > before })
	p.sync()
}

// finish runs the final pass.
func (p *pair) finish() {
	p.t.Helper()
	close(p.final)
	p.running.Wait()
	if err := cmp.Or(p.receiveErr, p.sendErr); err != nil {
		p.t.Fatalf("final pass: sender: %v; receiver: %v", p.sendErr, p.receiveErr)
	}
}

// awaitFailure waits until both sides have ended, and requires that one has returned the error.
func (p *pair) awaitFailure(want error) {
	p.t.Helper()
	testutil.EventuallyWithin(p.t, patience, "the connection ends", func() bool { return isRequested(p.ended) })
	p.running.Wait()
	if !errors.Is(p.sendErr, want) && !errors.Is(p.receiveErr, want) {
		p.t.Fatalf("sender: %v; receiver: %v; want %v", p.sendErr, p.receiveErr, want)
	}
}

// bytesDuring returns how much the sender sends for a change.
func (p *pair) bytesDuring(change func()) (bytes int) {
	p.t.Helper()
	p.locked(func() { p.wireBytes = 0 })
	change()
	p.sync()
	p.locked(func() { bytes = p.wireBytes })
	return bytes
}

func (p *pair) requireEqual() {
	p.t.Helper()
	if diff := gocmp.Diff(snapshot(p.source.path("."), true), snapshot(p.copy.path("."), true)); diff != "" {
		p.t.Fatalf("the copy differs (-source +copy):\n%s", diff)
	}
}

// requireSetAside takes pairs of a path and a content.
func (p *pair) requireSetAside(directory string, files ...string) {
	p.t.Helper()
	want := map[string][]string{}
	for file := range slices.Chunk(files, 2) {
		want[file[0]] = append(want[file[0]], file[1])
	}
	if got := p.copy.setAside(directory); !gocmp.Equal(want, got) {
		p.t.Fatalf("wrong files in %s (-want +got):\n%s", directory, gocmp.Diff(fmt.Sprintf("%.40q", want), fmt.Sprintf("%.40q", got)))
	}
}
