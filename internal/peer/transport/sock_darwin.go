package transport

import (
	"errors"
	"syscall"
	"time"
)

// Only hactl runs on macOS, and it needs none of the socket options that agents use.

const (
	errReset     = syscall.ECONNRESET
	errPortTaken = syscall.EADDRINUSE
)

func setUserTimeout(syscall.RawConn, time.Duration) error { return errors.ErrUnsupported }

func dialControl(string, string, syscall.RawConn) error { return nil }

func listenControl(string, string, syscall.RawConn) error { return nil }
