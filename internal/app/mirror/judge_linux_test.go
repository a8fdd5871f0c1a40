package mirror

import (
	"bufio"
	"context"
	"encoding/json/v2"
	"flag"
	"fmt"
	"io/fs"
	"math/rand/v2"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"hacluster/internal/base/testutil"
)

var (
	judgeSeed  = flag.Uint64("judge.seed", 1, "first seed of the judge")
	judgeSeeds = flag.Uint64("judge.n", 3, "number of seeds of the judge")
)

const helperVariable = "HAD_MIRROR_TEST_HELPER"

func TestMain(m *testing.M) {
	if config := os.Getenv(helperVariable); config != "" {
		var h helper
		check(json.Unmarshal([]byte(config), &h))
		if err := h.run(); err != nil {
			h.report(helperReport{Error: err.Error()})
		}
		os.Exit(0)
	}
	os.Exit(m.Run())
}

// A helper is one side in a process of its own, which can be killed. Descriptor 3 is its connection.
type helper struct {
	Side         side
	IsSender     bool
	CommonCut    time.Time
	IsIncomplete bool
	IsJudged     bool // It hurries, and reports the state of the copy at each cut.

	root *os.File
}

type helperReport struct {
	Cut          *Cut
	State        uint64
	IsPublishing bool
	IsCompared   bool
	Error        string
}

func (h *helper) run() error {
	socket := os.NewFile(3, "connection")
	conn := must(net.FileConn(socket))
	check(socket.Close())
	dir, closeDir := h.Side.open()
	defer closeDir()
	h.root = dir.Root
	tuning, partialInterval := defaultTuning, defaultPartialInterval
	if h.IsJudged {
		tuning, partialInterval = quickTuning, 3*time.Millisecond
		tuning.maxDirty = 20 // Some bursts of operations cause an overflow.
	}
	if !h.IsSender {
		return receive(context.Background(), conn, ReceiveOptions{Directory: dir, Agent: helperReceiver{h}, CommonCut: h.CommonCut,
			IsIncomplete: h.IsIncomplete}, partialInterval)
	}

	// Each line of the standard input requests a comparison, and its end the final pass.
	compare, final := make(chan struct{}, 100), make(chan struct{})
	go func() {
		for lines := bufio.NewScanner(os.Stdin); lines.Scan(); {
			compare <- struct{}{}
		}
		close(final)
	}()
	return send(context.Background(), conn, SendOptions{Directory: dir, Agent: helperSender{h}, CommonCut: h.CommonCut,
		Compare: compare, Final: final}, tuning)
}

func (h *helper) report(r helperReport) { fmt.Printf("%s\n", must(json.Marshal(r))) }

type helperSender struct{ *helper }

func (h helperSender) Writers() ([]Writer, error) {
	if h.IsJudged {
		return nil, nil
	}
	return FindWriters(h.root)
}
func (helperSender) Label(bool) ([]byte, error) { return nil, nil }
func (helperSender) Acknowledged(Cut) error     { return nil }
func (h helperSender) Compared() error          { h.report(helperReport{IsCompared: true}); return nil }
func (helperSender) Progress(SendProgress)      {}

type helperReceiver struct{ *helper }

func (h helperReceiver) BeforePublish(bool) error {
	h.report(helperReport{IsPublishing: true})
	return nil
}

func (h helperReceiver) Published(cut Cut) error {
	r := helperReport{Cut: &cut}
	if h.IsJudged {
		r.State = stateOf(h.Side.path("."))
	}
	h.report(r)
	return nil
}
func (helperReceiver) Progress(ReceiveProgress) {}

func stateOf(dir string) uint64 { return checksum(0, []byte(strings.Join(snapshot(dir, false), "\n"))) }

// helpers is a running sender with its receiver.
type helpers struct {
	processes [2]*exec.Cmd // the sender and the receiver
	requests  *os.File
	readers   sync.WaitGroup

	publications, comparisons atomic.Int64
	mu                        sync.Mutex
	cuts                      []helperReport
	errors                    []string
}

func startHelpers(source, target side, common Cut, isJudged bool) *helpers {
	h := &helpers{}
	fds := must(unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0))
	for i, config := range []helper{
		{Side: source, IsSender: true, CommonCut: common.SenderTime, IsJudged: isJudged},
		{Side: target, CommonCut: common.ReceiverTime, IsIncomplete: common.ReceiverTime.IsZero(), IsJudged: isJudged},
	} {
		cmd := exec.Command(must(os.Executable()))
		cmd.Env = []string{helperVariable + "=" + string(must(json.Marshal(config)))}
		cmd.ExtraFiles, cmd.Stderr = []*os.File{os.NewFile(uintptr(fds[i]), "connection")}, os.Stderr
		cmd.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: unix.SIGKILL}
		if config.IsSender {
			stdin, requests, err := os.Pipe()
			check(err)
			defer stdin.Close()
			cmd.Stdin, h.requests = stdin, requests
		}
		lines := bufio.NewScanner(must(cmd.StdoutPipe()))
		check(cmd.Start())
		check(cmd.ExtraFiles[0].Close())
		h.processes[i] = cmd
		h.readers.Go(func() {
			for lines.Scan() {
				var r helperReport
				check(json.Unmarshal(lines.Bytes(), &r))
				h.note(r)
			}
		})
	}
	return h
}

func (h *helpers) note(r helperReport) {
	h.mu.Lock()
	defer h.mu.Unlock()
	switch {
	case r.IsPublishing:
		h.publications.Add(1)
	case r.IsCompared:
		h.comparisons.Add(1)
	case r.Cut != nil:
		h.cuts = append(h.cuts, r)
	default:
		h.errors = append(h.errors, r.Error)
	}
}

// awaitCut waits for a cut that has every change before t.
func (h *helpers) awaitCut(tb testing.TB, t time.Time) {
	tb.Helper()
	testutil.EventuallyWithin(tb, 20*patience, "a cut", func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		if len(h.errors) > 0 {
			tb.Fatal(h.errors)
		}
		return len(h.cuts) > 0 && h.cuts[len(h.cuts)-1].Cut.SenderTime.After(t)
	})
}

func (h *helpers) kill(i int) { _ = h.processes[i].Process.Kill() } // The process may have ended.

// wait returns when both processes have ended. A crash is an error.
func (h *helpers) wait(t testing.TB) {
	h.readers.Wait()
	for _, cmd := range h.processes {
		if _ = cmd.Wait(); cmd.ProcessState.ExitCode() > 0 {
			t.Fatalf("a helper crashed: %v", cmd.ProcessState)
		}
	}
	h.requests.Close()
}

func (h *helpers) finish(t testing.TB) {
	h.requests.Close()
	if h.wait(t); len(h.errors) > 0 {
		t.Fatalf("the final pass failed: %q", h.errors)
	}
}

// An operation changes a directory with one system call, so that the directory has no state in between.
type operation func(dir string) error

// randomOperation returns an operation that may succeed in a directory as it is now.
func randomOperation(r *rand.Rand, current string) operation {
	var files, all []string
	dirs := []string{"/"}
	check(filepath.WalkDir(current, func(p string, d fs.DirEntry, err error) error {
		if p = p[len(current):]; p != "" {
			all = append(all, p)
			if d.IsDir() {
				dirs = append(dirs, p+"/")
			} else if d.Type().IsRegular() {
				files = append(files, p)
			}
		}
		return err
	}))
	pick := func(paths []string) string {
		if len(paths) == 0 {
			return "/none/none"
		}
		return paths[r.IntN(len(paths))]
	}
	file, existing, dir := pick(files), pick(all), pick(dirs)
	name := pick(dirs) + pick([]string{"a", "b", "c", "d", "e\xff\n"})
	offset := []int64{0, r.Int64N(100), r.Int64N(4) * blockSize, r.Int64N(5 * blockSize), largeSize + r.Int64N(2*blockSize)}[r.IntN(5)]
	data := []byte(randomText(r.Uint64(), 1+r.IntN([]int{10, 5000, 3 * blockSize}[r.IntN(3)])))
	if r.IntN(8) == 0 {
		clear(data)
	}
	mode := []uint32{0o700, 0o755, 0o1750}[r.IntN(3)]
	open := func(p string, flags int, use func(fd int) error) error {
		fd, err := unix.Open(p, flags|unix.O_WRONLY|unix.O_CLOEXEC, 0o644)
		if err != nil {
			return err
		}
		defer unix.Close(fd)
		return use(fd)
	}

	switch n := r.IntN(100); {
	case n < 14:
		return func(top string) error {
			return open(top+name, unix.O_CREAT|unix.O_EXCL, func(int) error { return nil })
		}
	case n < 48:
		return func(top string) error {
			return open(top+file, 0, func(fd int) error { _, err := unix.Pwrite(fd, data, offset); return err })
		}
	case n < 55:
		return func(top string) error { return unix.Truncate(top+file, offset) }
	case n < 68:
		return func(top string) error { return unix.Rename(top+existing, top+name) }
	case n < 72:
		other := pick(all)
		return func(top string) error {
			return unix.Renameat2(unix.AT_FDCWD, top+existing, unix.AT_FDCWD, top+other, unix.RENAME_EXCHANGE)
		}
	case n < 86:
		return func(top string) error { return os.Remove(top + existing) }
	case n < 92:
		return func(top string) error { return unix.Mkdir(top+name, 0o755) }
	case n < 95:
		target := pick([]string{"a", "..", "../work", "nothing"})
		return func(top string) error { return unix.Symlink(target, top+name) }
	case n < 97 && dir != "/":
		return func(top string) error { return unix.Chmod(top+dir, mode) }
	default:
		return func(top string) error { return unix.Chmod(top+file, mode) }
	}
}

// A judge changes a source at random while it disturbs the helpers. It requires that the copy is always a state that
// the source once had, that it has every change before its cut, and that no file of the copy alone is destroyed.
type judge struct {
	t            *testing.T
	random       *rand.Rand
	source, copy side

	operations []operation
	states     []uint64    // after each number of operations
	doneAt     []time.Time // of the operations so far

	common            Cut
	isPlanted         bool // since the last cut
	planted           []string
	cuts, interrupted int
}

const operationsPerRound = 60

func newJudge(t *testing.T, seed uint64, rounds int, source, target side) *judge {
	j := &judge{t: t, random: rand.New(rand.NewPCG(seed, 0)), source: source, copy: target}

	// A rehearsal records the states, so that the real run has no pauses but the intended ones.
	rehearsal := memoryDir(t)
	j.states = []uint64{stateOf(rehearsal)}
	for len(j.operations) < (rounds+1)*operationsPerRound {
		if op := randomOperation(j.random, rehearsal); op(rehearsal) == nil {
			j.operations, j.states = append(j.operations, op), append(j.states, stateOf(rehearsal))
		}
	}
	j.operate(operationsPerRound, 0)
	return j
}

// operate stops at the first error, which comes from a power cut.
func (j *judge) operate(count int, pauseOdds int) {
	pauses := rand.New(rand.NewPCG(uint64(len(j.doneAt)), j.states[1]))
	for _, op := range j.operations[len(j.doneAt):][:count] {
		if op(j.source.path(".")) != nil {
			return
		}
		j.doneAt = append(j.doneAt, time.Now())
		if pauses.IntN(100) < pauseOdds {
			time.Sleep(time.Duration(pauses.IntN(5000)) * time.Microsecond)
		}
	}
}

func (j *judge) requireState(state uint64, cut Cut) {
	j.t.Helper()
	before, _ := slices.BinarySearchFunc(j.doneAt, cut.SenderTime, time.Time.Compare)
	if !slices.Contains(j.states[before:min(len(j.doneAt)+2, len(j.states))], state) {
		j.t.Fatalf("the copy has state %d (-1 is none), but its cut came after %d of %d operations",
			slices.Index(j.states, state), before, len(j.doneAt))
	}
}

func (j *judge) judgeCuts(h *helpers) {
	j.t.Helper()
	for _, r := range h.cuts {
		j.requireState(r.State, *r.Cut)
		j.common, j.isPlanted = *r.Cut, false
		j.cuts++
	}
}

// round changes the source, and calls disturb at a random moment. Then it calls restore, and judges the copy.
func (j *judge) round(disturb func(*helpers), restore func()) {
	j.t.Helper()
	h := startHelpers(j.source, j.copy, j.common, true)
	// The first rounds disturb the first copy, and some others a comparison.
	if j.random.IntN(4) > 0 && len(j.doneAt) > 2*operationsPerRound {
		h.awaitCut(j.t, time.Time{})
	}
	if j.random.IntN(3) == 0 {
		fmt.Fprint(h.requests, "\n\n\n")
	}
	var writing sync.WaitGroup
	pauseOdds := []int{5, 30, 90}[j.random.IntN(3)]
	writing.Go(func() { j.operate(operationsPerRound, pauseOdds) })

	// A publication is short, so most disturbances aim at one.
	time.Sleep(time.Duration(j.random.IntN(100)) * time.Millisecond)
	if before, deadline := h.publications.Load(), time.Now().Add(time.Second); j.random.IntN(4) > 0 {
		for h.publications.Load() == before && time.Now().Before(deadline) {
			time.Sleep(50 * time.Microsecond)
		}
		time.Sleep(time.Duration(j.random.IntN(1000)) * time.Microsecond)
	}
	h.mu.Lock()
	failures := slices.Clone(h.errors)
	h.mu.Unlock()
	disturb(h)
	h.wait(j.t)
	writing.Wait()
	restore()
	if len(failures) > 0 {
		j.t.Fatalf("a helper failed before the disturbance: %q", failures)
	}

	j.judgeCuts(h)
	dir, closeDir := j.copy.open()
	defer closeDir()
	err := FinishPlan(dir, func(cut Cut) error {
		j.common, j.isPlanted = cut, false
		j.interrupted++
		return nil
	})
	if err != nil {
		j.t.Fatal(err)
	}
	if !j.common.SenderTime.IsZero() && !j.isPlanted {
		j.requireState(stateOf(j.copy.path(".")), j.common)
	}
}

// plant writes to the copy as a former owner has done: into a new file, or into a file that the source has too.
func (j *judge) plant() {
	var paths []string
	check(filepath.WalkDir(j.copy.path("."), func(p string, d fs.DirEntry, err error) error {
		if d.IsDir() {
			paths = append(paths, p+"/planted")
		} else if d.Type().IsRegular() {
			paths = append(paths, p)
		}
		return err
	}))
	text := fmt.Sprintf("the only copy of text %d.", len(j.planted))
	f := must(os.OpenFile(paths[j.random.IntN(len(paths))], os.O_WRONLY|os.O_CREATE|os.O_APPEND|os.O_SYNC, 0o644))
	must(f.WriteString(text))
	check(unix.Syncfs(int(f.Fd())))
	check(f.Close())
	j.planted, j.isPlanted = append(j.planted, text), true
}

// conclude runs a final pass, after which the copy must be exact.
func (j *judge) conclude() {
	j.t.Helper()
	h := startHelpers(j.source, j.copy, j.common, true)
	h.finish(j.t)
	j.judgeCuts(h)
	if diff := cmp.Diff(snapshot(j.source.path("."), true), snapshot(j.copy.path("."), true)); diff != "" {
		j.t.Fatalf("the copy differs after the final pass (-source +copy):\n%s", diff)
	}
	var lost []string
	for _, versions := range j.copy.setAside(LostDirectory) {
		lost = append(lost, versions...)
	}
	for _, text := range j.planted {
		if !slices.ContainsFunc(lost, func(content string) bool { return strings.Contains(content, text) }) {
			j.t.Errorf("no lost file has %q", text)
		}
	}
	j.t.Logf("%d operations, %d cuts, %d interrupted publications", len(j.doneAt), j.cuts, j.interrupted)
}

func forEachSeed(t *testing.T, run func(t *testing.T, seed uint64)) {
	for seed := *judgeSeed; seed < *judgeSeed+*judgeSeeds; seed++ {
		t.Run(fmt.Sprint("seed", seed), func(t *testing.T) { run(t, seed) })
	}
}

func TestJudgeWithKills(t *testing.T) {
	forEachSeed(t, func(t *testing.T, seed uint64) {
		const rounds = 10
		j := newJudge(t, seed, rounds, newSide(memoryDir(t)), newSide(memoryDir(t)))
		for range rounds {
			victim := min(j.random.IntN(4), 1)
			j.round(func(h *helpers) { h.kill(victim) }, func() {})
			if j.random.IntN(3) == 0 {
				j.plant()
			}
		}
		if len(j.doneAt) != len(j.operations) {
			t.Fatalf("operation %d failed", len(j.doneAt))
		}
		j.conclude()
	})
}
