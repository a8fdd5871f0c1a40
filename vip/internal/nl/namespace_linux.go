package nl

import (
	"errors"
	"fmt"
	"runtime"

	"golang.org/x/sys/unix"
)

// Namespace is a handle to a network namespace. It lets tests run several nodes in one process: a socket that
// is opened later, on any thread, still belongs to the right node.
type Namespace struct{ fd int }

// CurrentNamespace returns the namespace of the calling thread. The caller must close it.
func CurrentNamespace() (Namespace, error) {
	fd, err := unix.Open("/proc/thread-self/ns/net", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return Namespace{}, fmt.Errorf("opening the network namespace: %w", err)
	}
	return Namespace{fd}, nil
}

// Do runs f on a thread in the namespace and waits for it.
func (n Namespace) Do(f func() error) error {
	runtime.LockOSThread()
	var want, have unix.Stat_t
	if err := errors.Join(unix.Fstat(n.fd, &want), unix.Stat("/proc/thread-self/ns/net", &have)); err != nil {
		runtime.UnlockOSThread()
		return fmt.Errorf("comparing network namespaces: %w", err)
	}
	if want.Ino == have.Ino && want.Dev == have.Dev {
		defer runtime.UnlockOSThread()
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
