//go:build unix

package main

import (
	"context"
	"errors"
	"io"
)

func serveWindows(context.Context, options, io.Writer) error { return errors.ErrUnsupported }
