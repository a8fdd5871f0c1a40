package main

import (
	"os"
	"runtime"
)

// limitThreads runs Go code on one thread unless GOMAXPROCS is set. The agent mostly waits, and with more
// threads the runtime spends a third of its CPU time parking and waking them. One thread does not slow down
// switchovers.
func limitThreads() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
}
