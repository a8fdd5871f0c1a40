// Package java runs diagnostic commands in a running JVM, and parses properties files and trust stores.
package java

import "errors"

// ErrNoAttach means that the JVM cannot be queried because of how it was built, started or confined. That says nothing about
// its condition.
var ErrNoAttach = errors.New("the JVM does not accept queries")

// MaxResponseSize is the number of bytes after which the output of a JVM command is truncated. A thread dump ends with the
// newest threads and the deadlocks, after about 5 MB if 200 request threads have 200 frames each.
const MaxResponseSize = 8 << 20

// OutOfMemoryError is the class of the error that a JVM throws when its memory is exhausted.
const OutOfMemoryError = "java.lang.OutOfMemoryError"
