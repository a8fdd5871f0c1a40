package proc

import (
	"errors"
	"fmt"
	"os"
	"sync"

	"golang.org/x/sys/unix"
)

// ExitWatcher waits for one process to exit. The process need not be a child. A pidfd becomes readable when
// its process exits (pidfd_open(2)), so the Go runtime can wait for it with epoll and needs no extra thread.
type ExitWatcher struct {
	done chan struct{} // closed when the process has exited
	file *os.File
	wg   sync.WaitGroup
}

// WatchExit starts watching p. The error is unix.ESRCH if p has already exited, and wraps
// errors.ErrUnsupported before Linux 5.3. The caller must call Stop.
func WatchExit(p ID) (*ExitWatcher, error) {
	fd, err := p.openPIDFD()
	if err != nil {
		return nil, err
	}
	if err := unix.SetNonblock(fd, true); err != nil { // os.NewFile uses epoll only for nonblocking files.
		unix.Close(fd)
		return nil, fmt.Errorf("preparing the pidfd of process %d: %w", p.PID, err)
	}
	d := &ExitWatcher{done: make(chan struct{}), file: os.NewFile(uintptr(fd), "pidfd")}
	raw, err := d.file.SyscallConn()
	if err != nil {
		d.file.Close()
		return nil, fmt.Errorf("preparing the pidfd of process %d: %w", p.PID, err)
	}
	d.wg.Go(func() {
		if err := raw.Read(hasExited); err == nil {
			close(d.done)
		}
	})
	return d, nil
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
		w.file.Close()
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
