package watchdog

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

// fakeWatchdog implements syscalls and records every call.
type fakeWatchdog struct {
	t        *testing.T
	options  uint32
	timeout  int32          // the effective timeout in seconds
	round    int32          // the driver rounds timeouts up to a multiple
	fail     map[uint]error // by ioctl request
	openErr  error
	noWayOut bool
	calls    []string
}

func (f *fakeWatchdog) open(path string) (int, error) {
	f.record("open %s", path)
	return 77, f.openErr
}

func (f *fakeWatchdog) write(fd int, p []byte) error {
	f.record("write %d %q", fd, p)
	return nil
}

func (f *fakeWatchdog) close(fd int) error {
	f.record("close %d", fd)
	return nil
}

func (f *fakeWatchdog) hasNoWayOut(int) bool { return f.noWayOut }

func (f *fakeWatchdog) record(format string, args ...any) {
	f.calls = append(f.calls, fmt.Sprintf(format, args...))
}

func (f *fakeWatchdog) ioctl(fd int, request uint, arg unsafe.Pointer) error {
	n := (*int32)(arg)
	switch request { // include/uapi/linux/watchdog.h, asm-generic encoding
	case 0x80285700:
		f.record("ioctl %d GETSUPPORT", fd)
		info := (*watchdogInfo)(arg)
		info.options = f.options
		copy(info.identity[:], "fake")
	case 0xc0045706:
		f.record("ioctl %d SETTIMEOUT %d", fd, *n)
		f.timeout = (*n + f.round - 1) / f.round * f.round
		*n = f.timeout
	case 0x80045707:
		f.record("ioctl %d GETTIMEOUT", fd)
		*n = f.timeout
	case 0x80045705:
		f.record("ioctl %d KEEPALIVE", fd)
	default:
		f.t.Errorf("ioctl %#x is no watchdog's", request)
	}
	return f.fail[request]
}

func newFakeWatchdog(t *testing.T) *fakeWatchdog {
	if !slices.Contains([]string{"amd64", "arm64", "386", "arm", "riscv64"}, runtime.GOARCH) {
		t.Skip("needs an architecture with the generic ioctl encoding")
	}
	return &fakeWatchdog{t: t, options: wdiofSetTimeout | wdiofMagicClose, timeout: 60, round: 1, fail: map[uint]error{}}
}

func (f *fakeWatchdog) want(calls ...string) {
	f.t.Helper()
	if !slices.Equal(f.calls, calls) {
		f.t.Errorf("calls %q\nwant  %q", f.calls, calls)
	}
	f.calls = nil
}

func TestOpenAndDisarmSystemCalls(t *testing.T) {
	if size := unsafe.Sizeof(watchdogInfo{}); size != 40 {
		t.Fatalf("struct watchdog_info has 40 bytes, not %d", size)
	}
	f := newFakeWatchdog(t)
	f.round = 4
	w, err := openWatchdog(f, "/dev/wd", 9500*time.Millisecond)
	if err != nil {
		t.Fatal(err)
	}
	f.want("open /dev/wd", "ioctl 77 GETSUPPORT", "ioctl 77 SETTIMEOUT 10", "ioctl 77 GETTIMEOUT",
		"ioctl 77 KEEPALIVE")
	if got, want := w.Info(), (Info{Identity: "fake", Timeout: 12 * time.Second, MagicClose: true}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if err := errors.Join(w.Disarm(), w.Disarm(), w.Close()); err != nil {
		t.Error(err)
	}
	f.want(`write 77 "V"`, "close 77")
	if err := w.Feed(); !errors.Is(err, os.ErrClosed) {
		t.Errorf("feeding after the end: %v", err)
	}
}

func TestCloseLeavesTheWatchdogArmed(t *testing.T) {
	f := newFakeWatchdog(t)
	w, err := openWatchdog(f, "/dev/wd", time.Second)
	if err != nil {
		t.Fatal(err)
	}
	f.calls = nil
	if err := w.Close(); err != nil {
		t.Error(err)
	}
	f.want("close 77") // no 'V'
}

func TestWatchdogThatCannotBeSetUpIsDisarmed(t *testing.T) {
	for _, request := range []uint{unix.WDIOC_GETSUPPORT, unix.WDIOC_SETTIMEOUT, unix.WDIOC_GETTIMEOUT,
		unix.WDIOC_KEEPALIVE} {
		f := newFakeWatchdog(t)
		f.fail[request] = unix.EINVAL
		_, err := openWatchdog(f, "/dev/wd", time.Second)
		if !errors.Is(err, unix.EINVAL) {
			t.Errorf("%#x: %v", request, err)
		}
		if n := len(f.calls); n < 2 || f.calls[n-2] != `write 77 "V"` || f.calls[n-1] != "close 77" {
			t.Errorf("%#x: %q", request, f.calls)
		}
	}
	f := newFakeWatchdog(t)
	f.openErr = unix.EBUSY
	if _, err := openWatchdog(f, "/dev/wd", time.Second); !errors.Is(err, unix.EBUSY) {
		t.Error(err)
	}
	f.want("open /dev/wd")
}

func TestDriverWithoutOptionalFeatures(t *testing.T) {
	f := newFakeWatchdog(t)
	f.options = 0
	f.fail[unix.WDIOC_KEEPALIVE] = unix.ENOTTY
	f.noWayOut = true
	w, err := openWatchdog(f, "/dev/wd", time.Second)
	if err != nil {
		t.Fatal(err)
	}
	f.want("open /dev/wd", "ioctl 77 GETSUPPORT", "ioctl 77 GETTIMEOUT", "ioctl 77 KEEPALIVE", `write 77 "\x00"`)
	if w.Info().Timeout != time.Minute || w.Info().MagicClose {
		t.Errorf("%+v", w.Info())
	}
	if err := w.Disarm(); !errors.Is(err, ErrStaysArmed) {
		t.Errorf("nowayout: %v", err)
	}
}

func TestOpenRejectsInvalidTimeouts(t *testing.T) {
	for _, d := range []time.Duration{-1, 0, 999 * time.Millisecond, time.Hour} {
		f := newFakeWatchdog(t)
		if _, err := openWatchdog(f, "/dev/wd", d); err == nil {
			t.Errorf("%v was accepted", d)
		}
		f.want()
	}
}

func TestOpenRejectsOtherFiles(t *testing.T) {
	file := filepath.Join(t.TempDir(), "wd")
	if err := os.WriteFile(file, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	_, err := Open(file, time.Second)
	if written, _ := os.ReadFile(file); err == nil || len(written) > 0 {
		t.Errorf("%q was written: %v", written, err)
	}
	if _, err := Open(os.DevNull, time.Second); !errors.Is(err, unix.ENOTTY) ||
		!strings.Contains(err.Error(), "WDIOC_GETSUPPORT") {
		t.Error(err)
	}
	if _, err := Open(file+"x", time.Second); !errors.Is(err, os.ErrNotExist) {
		t.Error(err)
	}
}

type countFeeds struct{ n int }

func (c *countFeeds) Feed() error { c.n++; return nil }

func TestFeedLoopStopsWhileResetIsRequired(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var progress atomic.Int64
		c := &countFeeds{}
		done := make(chan struct{})
		go func() {
			refuse := func(now time.Time) string {
				if now.Sub(time.Unix(0, progress.Load())) > 3*time.Second {
					return "no progress"
				}
				return ""
			}
			FeedLoop(ctx, c, FeedOptions{ResetReason: refuse, Interval: time.Second, Now: time.Now})
			close(done)
		}()
		after := func(d time.Duration, want int, why string) {
			t.Helper()
			time.Sleep(d)
			synctest.Wait()
			if c.n != want {
				t.Errorf("%s: fed %d times, want %d", why, c.n, want)
			}
			c.n = 0
		}
		after(5*time.Second, 0, "a loop that never began")
		progress.Store(time.Now().UnixNano())
		after(3*time.Second, 3, "a loop that beat")
		after(time.Minute, 0, "a loop that stopped")
		progress.Store(time.Now().UnixNano())
		after(2*time.Second, 2, "a loop that came back")
		cancel()
		<-done
	})
}

func TestWatchdogModes(t *testing.T) {
	for name, c := range map[string]struct {
		mode    Mode
		set     func(f *fakeWatchdog)
		open    bool
		why     string // expected in the reason or the error
		refused bool
	}{
		"off asks nothing":        {Off, func(f *fakeWatchdog) { f.openErr = unix.EIO }, false, "", false},
		"auto uses what is there": {Auto, func(*fakeWatchdog) {}, true, "", false},
		"auto goes on without": {Auto, func(f *fakeWatchdog) { f.openErr = unix.ENOENT }, false,
			"no such file", false},
		"required does not": {Required, func(f *fakeWatchdog) { f.openErr = unix.ENOENT }, false,
			"no such file", true},
		"required takes one that stays armed": {Required, func(*fakeWatchdog) {}, true, "", false},
		"required refuses one that does not": {Required, func(f *fakeWatchdog) { f.options = wdiofSetTimeout },
			false, "does not support magic close", true},
		"auto uses it all the same": {Auto, func(f *fakeWatchdog) { f.options = wdiofSetTimeout }, true, "", false},
		"nowayout stays armed, whatever it can": {Required,
			func(f *fakeWatchdog) { f.options, f.noWayOut = wdiofSetTimeout, true }, true, "", false},
	} {
		t.Run(name, func(t *testing.T) {
			f := newFakeWatchdog(t)
			c.set(f)
			old := kernel
			kernel = f
			defer func() { kernel = old }()
			w, why, err := OpenWithMode(c.mode, "/dev/wd", 10*time.Second)
			text := why
			if err != nil {
				text = err.Error()
			}
			if (w != nil) != c.open || (err != nil) != c.refused || !strings.Contains(text, c.why) {
				t.Errorf("opened %v, %q, %v", w != nil, why, err)
			}
			if c.refused && len(f.calls) > 1 && f.calls[len(f.calls)-2] != `write 77 "V"` {
				t.Errorf("refused, and left armed: %q", f.calls)
			}
		})
	}
}

// A blocking open of a FIFO without a reader would never return.
func TestOpenDoesNotBlockOnFIFO(t *testing.T) {
	path := filepath.Join(t.TempDir(), "watchdog")
	if err := unix.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	ended := make(chan error, 1)
	go func() {
		_, err := Open(path, 10*time.Second)
		ended <- err
	}()
	select {
	case err := <-ended:
		if err == nil {
			t.Error("a pipe is taken for a watchdog")
		}
	case <-time.After(time.Minute):
		t.Fatal("it waits for a reader")
	}
}
