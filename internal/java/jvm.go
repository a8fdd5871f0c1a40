// Package java runs diagnostic commands in a running JVM and parses Java properties files.
package java

// MaxResponseSize is the number of bytes after which the output of a JVM command is truncated.
const MaxResponseSize = 2 << 20
