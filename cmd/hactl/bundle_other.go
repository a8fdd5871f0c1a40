//go:build !linux

package main

import "context"

// collectHostFiles returns nothing. On Windows the agent's own diagnostics include the service log.
func (*bundleCmd) collectHostFiles(context.Context) map[string]string { return nil }
