//go:build !linux

package java

import (
	"context"
	"errors"
	"time"
)

// JVM is a placeholder, because attaching is supported only on Linux. On Windows it would require code
// injection.
type JVM struct{}

// FindJVM returns nil.
func FindJVM([]int, string) *JVM { return nil }

// Execute returns errors.ErrUnsupported.
func (j *JVM) Execute(context.Context, ...string) (string, error) { return "", errors.ErrUnsupported }

// GarbageCollectionTime returns false.
func (j *JVM) GarbageCollectionTime() (time.Duration, bool) { return 0, false }

// HasAttachDisabled returns false.
func (j *JVM) HasAttachDisabled() bool { return false }

// IsStopped returns false.
func (j *JVM) IsStopped() bool { return false }

// Running returns false.
func (j *JVM) Running() bool { return false }
