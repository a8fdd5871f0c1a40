//go:build !linux && !windows

package main

import "context"

// had does not run on this platform, so there is never a local agent to stop or start.

const serviceManager = ""

func (nodeSetup) startAgent(context.Context) (bool, error) { return false, nil }

func serviceExists(context.Context, string) bool { return false }
