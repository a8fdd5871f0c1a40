// Package java asks a running JVM for its thread dump and its heap, as the tools of a JDK do.
package java

// MaxResponseSize bounds an answer.
const MaxResponseSize = 2 << 20
