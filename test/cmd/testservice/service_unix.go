//go:build unix

package main

import (
	"context"
	"errors"
	"io"
)

func serveAsWindowsService(context.Context, options, io.Writer) error { return errors.ErrUnsupported }
