//go:build !linux && !windows

package localsock

import (
	"context"
	"errors"
	"fmt"
	"net"
	"runtime"
)

// AdviseOnDenial returns what to do if this process may not connect. No agent runs on this platform.
func AdviseOnDenial() string { return "connect to a node with --server" }

var errNoAgent = fmt.Errorf("had does not run on %s, so there is no local agent: %w", runtime.GOOS,
	errors.ErrUnsupported)

// Dial returns an error that wraps errors.ErrUnsupported.
func Dial(context.Context, string) (net.Conn, error) { return nil, errNoAgent }

// Listen returns an error that wraps errors.ErrUnsupported.
func Listen(string) (net.Listener, error) { return nil, errNoAgent }
