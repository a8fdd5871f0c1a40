// Package java asks a running JVM for its thread dump and its heap, as the tools of a JDK do.
package java

// MostBytes bounds an answer.
const MostBytes = 2 << 20
