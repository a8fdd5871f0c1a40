package fsutil

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// ErrTimeout says that the caller of Apart has stopped waiting.
var ErrTimeout = errors.New("the files are still being read; perhaps their file system does not answer")

// HangGuard bounds what hangs: it runs one function at a time.
type HangGuard chan struct{}

// NewHangGuard returns a free one.
func NewHangGuard() HangGuard { return make(HangGuard, 1) }

// RunGuarded runs fn beside its caller, who waits for it until wait ends. Nothing interrupts a file system that hangs, and
// neither other nodes nor the end of the agent may wait for that. Errors: ErrTimeout.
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

// fileGuards has a Lane for each file that Within was asked for. These are named in a configuration, so they are few.
var fileGuards sync.Map

// ReadGuarded reads a file Apart. A file that hangs delays no other. Errors: ErrTimeout, and those of read.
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
