package nl

import (
	"errors"
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// Namespace is a network namespace in which sockets are opened. A daemon has only one. A lab or a test has several,
// and a socket that is opened later, on any thread, must belong to the right one.
type Namespace struct{ fd int }

// CurrentNamespace returns the namespace of the calling thread. Close it when no more sockets are opened in it.
func CurrentNamespace() (Namespace, error) {
	fd, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return Namespace{}, fmt.Errorf("opening the network namespace: %w", err)
	}
	return Namespace{fd}, nil
}

// Do runs f with the calling thread in the namespace.
func (n Namespace) Do(f func() error) error {
	runtime.LockOSThread()
	var want, have unix.Stat_t
	err := errors.Join(unix.Fstat(n.fd, &want), unix.Stat("/proc/thread-self/ns/net", &have))
	if err != nil || want.Ino == have.Ino && want.Dev == have.Dev {
		defer runtime.UnlockOSThread()
		if err != nil {
			return fmt.Errorf("comparing network namespaces: %w", err)
		}
		return f()
	}
	runtime.UnlockOSThread()
	done := make(chan error)
	go func() {
		// The thread is never unlocked: the runtime ends it with the goroutine, so no other goroutine can inherit the
		// namespace.
		runtime.LockOSThread()
		if err := unix.Setns(n.fd, unix.CLONE_NEWNET); err != nil {
			done <- fmt.Errorf("entering the network namespace: %w", err)
			return
		}
		done <- f()
	}()
	return <-done
}

// Close releases the namespace; sockets in it stay open.
func (n Namespace) Close() error { return unix.Close(n.fd) }
