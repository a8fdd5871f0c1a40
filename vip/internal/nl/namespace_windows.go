package nl

import "errors"

// ErrWindows is the error of everything in the subpackages of vip that Windows cannot do.
var ErrWindows = errors.New("only a Linux node can do this")

// Namespace is nothing on Windows.
type Namespace struct{}
