//go:build unix

package main

import (
	"os"
	"os/signal"
	"syscall"
)

// handleSignals makes the service hang on SIGUSR1 and resume on SIGUSR2.
func (h *hangSwitch) handleSignals() (stop func()) {
	c := make(chan os.Signal, 4)
	signal.Notify(c, syscall.SIGUSR1, syscall.SIGUSR2)
	go func() {
		for s := range c {
			h.set(s == syscall.SIGUSR1)
		}
	}()
	return func() {
		signal.Stop(c)
		close(c)
	}
}
