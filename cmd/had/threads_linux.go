package main

import (
	"os"
	"runtime"
)

// limitThreads lets one thread at a time run Go code. The agent mostly waits, and its work takes microseconds. With more
// threads the runtime spends a third of the agent's CPU time on parking and waking them. Moves take no longer with
// one thread.
func limitThreads() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
}
