//go:build !linux

package java

import (
	"context"
	"errors"
)

// JVM cannot be asked on Windows: that takes code in its process.
type JVM struct{}

// FindJVM finds none.
func FindJVM([]int) *JVM { return nil }

// Execute is not supported.
func (j *JVM) Execute(context.Context, ...string) (string, error) { return "", errors.ErrUnsupported }

// Running is false.
func (j *JVM) Running() bool { return false }
