//go:build !linux && !windows

package main

import "context"

// had does not run on this platform, so there is never a local agent to find, stop or start.

const serviceManager = ""

func (nodeSetup) startAgent(context.Context) (bool, error) { return false, nil }

func serviceExists(context.Context, string) bool { return false }

func findSupervisor(string) (pid int) { return 0 }
