package main

// handleSignals does nothing: Windows has no such signals.
func (h *hangSwitch) handleSignals() (stop func()) { return func() {} }
