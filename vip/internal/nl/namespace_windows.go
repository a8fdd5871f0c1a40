package nl

import "errors"

// ErrWindows is returned by operations that are not supported on Windows.
var ErrWindows = errors.New("this operation is only supported on Linux")

// Namespace is a placeholder, because Windows has no network namespaces.
type Namespace struct{}
