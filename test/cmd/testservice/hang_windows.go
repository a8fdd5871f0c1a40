package main

// handleSignals does nothing, because Windows has no SIGUSR1 or SIGUSR2.
func (h *hangSwitch) handleSignals() (stop func()) { return func() {} }
