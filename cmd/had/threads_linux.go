package main

import (
	"os"
	"runtime"
)

// limitThreads runs Go code on one thread unless GOMAXPROCS is set. The agent mostly waits, and with more
// threads the runtime spends a third of its CPU time parking and waking them. A system call that blocks can
// hold the thread for about 20 ms, so there must be none while a VIP moves.
func limitThreads() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
}
