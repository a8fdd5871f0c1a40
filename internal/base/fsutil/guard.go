package fsutil

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// ErrTimeout means that the context was done before a guarded operation finished.
var ErrTimeout = errors.New("reading the files timed out; their file system may be unresponsive")

// A HangGuard runs one operation at a time, so a hung file system blocks at most one goroutine per guard.
type HangGuard chan struct{}

// NewHangGuard returns an idle guard.
func NewHangGuard() HangGuard { return make(HangGuard, 1) }

// RunGuarded runs fn in another goroutine and returns its result, or ErrTimeout if ctx is done first. A call
// into a hung file system cannot be interrupted, and must not delay other nodes or the agent's shutdown.
func RunGuarded[T any](ctx context.Context, guard HangGuard, fn func() T) (result T, err error) {
	select {
	case guard <- struct{}{}:
	case <-ctx.Done():
		return result, ErrTimeout
	}
	done := make(chan T, 1)
	go func() {
		defer func() { <-guard }()
		done <- fn()
	}()
	select {
	case result = <-done:
		return result, nil
	case <-ctx.Done():
		return result, ErrTimeout
	}
}

// fileGuards maps a file name to its HangGuard. Entries are never removed, because the few names come from
// the configuration.
var fileGuards sync.Map

// ReadGuarded calls read like RunGuarded does. Each file has its own guard, so a hung file does not delay
// others. The error wraps ErrTimeout or comes from read.
func ReadGuarded[T any](ctx context.Context, name string, read func(name string) (T, error)) (content T, err error) {
	type result struct {
		content T
		err     error
	}
	guard, _ := fileGuards.LoadOrStore(name, NewHangGuard())
	r, err := RunGuarded(ctx, guard.(HangGuard), func() result {
		content, err := read(name)
		return result{content, err}
	})
	if err != nil {
		return content, fmt.Errorf("%s: %w", name, err)
	}
	return r.content, r.err
}
