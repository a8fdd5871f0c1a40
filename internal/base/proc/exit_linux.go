package proc

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync"
	"time"

	"golang.org/x/sys/unix"

	"hacluster/internal/base/clock"
)

// exitPollInterval is how often an ExitWatcher checks its process on a kernel without pidfds (before Linux 5.3).
const exitPollInterval = 100 * time.Millisecond

// ExitWatcher waits for one process to exit. The process need not be a child. A pidfd becomes readable when
// its process exits (pidfd_open(2)), so the Go runtime can wait for it with epoll and needs no extra thread.
type ExitWatcher struct {
	done chan struct{} // closed when the process has exited
	stop func()        // makes the goroutine return
	wg   sync.WaitGroup
}

// WatchExit starts watching p. The error is unix.ESRCH if p has already exited. The caller must call Stop.
func WatchExit(p ID) (*ExitWatcher, error) {
	fd, err := p.openPIDFD()
	if errors.Is(err, errors.ErrUnsupported) {
		return pollExit(p)
	}
	if err != nil {
		return nil, err
	}
	if err := unix.SetNonblock(fd, true); err != nil { // os.NewFile uses epoll only for nonblocking files.
		unix.Close(fd)
		return nil, fmt.Errorf("preparing the pidfd of process %d: %w", p.PID, err)
	}
	file := os.NewFile(uintptr(fd), "pidfd")
	d := &ExitWatcher{done: make(chan struct{}), stop: func() { file.Close() }}
	raw, err := file.SyscallConn()
	if err != nil {
		file.Close()
		return nil, fmt.Errorf("preparing the pidfd of process %d: %w", p.PID, err)
	}
	d.wg.Go(func() {
		if err := raw.Read(hasExited); err == nil {
			close(d.done)
		}
	})
	return d, nil
}

// pollExit is WatchExit for kernels without pidfds.
func pollExit(p ID) (*ExitWatcher, error) {
	isGone := func() bool {
		alive, err := p.Alive()
		return err == nil && !alive
	}
	if isGone() {
		return nil, unix.ESRCH
	}

	ctx, cancel := context.WithCancel(context.Background())
	w := &ExitWatcher{done: make(chan struct{}), stop: cancel}
	w.wg.Go(func() {
		for clock.Sleep(ctx, exitPollInterval) {
			if isGone() {
				close(w.done)
				return
			}
		}
	})
	return w, nil
}

// Done returns a channel that is closed when the process has exited. For a nil watcher it returns a nil
// channel, which blocks forever.
func (w *ExitWatcher) Done() <-chan struct{} {
	if w == nil {
		return nil
	}
	return w.done
}

// Stop releases the watcher and waits for its goroutine. It does nothing for a nil watcher.
func (w *ExitWatcher) Stop() {
	if w != nil {
		w.stop()
		w.wg.Wait()
	}
}

// hasExited polls a pidfd without blocking.
func hasExited(fd uintptr) bool {
	for {
		n, err := unix.Poll([]unix.PollFd{{Fd: int32(fd), Events: unix.POLLIN}}, 0)
		if !errors.Is(err, unix.EINTR) {
			return n > 0 && err == nil
		}
	}
}
