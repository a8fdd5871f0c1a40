package main

import (
	"os"
	"runtime"
)

// limitThreads runs Go code on one thread unless GOMAXPROCS is set. The agent mostly waits, and with more
// threads the runtime spends a third of its CPU time parking and waking them. With one thread, a blocking system call
// can stall all other goroutines for about 20 ms, so avoid such calls in the code that moves a VIP.
func limitThreads() {
	if os.Getenv("GOMAXPROCS") == "" {
		runtime.GOMAXPROCS(1)
	}
}
