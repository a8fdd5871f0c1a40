//go:build !linux

package java

import (
	"context"
	"errors"
)

// JVM cannot be asked on Windows: that takes code in its process.
type JVM struct{}

// Find finds none.
func Find([]int) *JVM { return nil }

// Ask is not supported.
func (j *JVM) Ask(context.Context, ...string) (string, error) { return "", errors.ErrUnsupported }

// Running is false.
func (j *JVM) Running() bool { return false }
