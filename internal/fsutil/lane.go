package fsutil

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// ErrSlow says that the caller of Apart has stopped waiting.
var ErrSlow = errors.New("the files are still being read; perhaps their file system does not answer")

// Lane bounds what hangs: it runs one function at a time.
type Lane chan struct{}

// NewLane returns a free one.
func NewLane() Lane { return make(Lane, 1) }

// Apart runs fn beside its caller, who waits for it until wait ends. Nothing interrupts a file system that hangs, and
// neither other nodes nor the end of the agent may wait for that. Errors: ErrSlow.
func Apart[T any](wait context.Context, l Lane, fn func() T) (result T, err error) {
	select {
	case l <- struct{}{}:
	case <-wait.Done():
		return result, ErrSlow
	}
	done := make(chan T, 1)
	go func() {
		defer func() { <-l }()
		done <- fn()
	}()
	select {
	case result = <-done:
		return result, nil
	case <-wait.Done():
		return result, ErrSlow
	}
}

// lanes has a Lane for each file that Within was asked for. These are named in a configuration, so they are few.
var lanes sync.Map

// Within reads a file Apart. A file that hangs delays no other. Errors: ErrSlow, and those of read.
func Within[T any](wait context.Context, name string, read func(name string) (T, error)) (content T, err error) {
	type result struct {
		content T
		err     error
	}
	l, _ := lanes.LoadOrStore(name, NewLane())
	r, err := Apart(wait, l.(Lane), func() result {
		content, err := read(name)
		return result{content, err}
	})
	if err != nil {
		return content, fmt.Errorf("%s: %w", name, err)
	}
	return r.content, r.err
}
