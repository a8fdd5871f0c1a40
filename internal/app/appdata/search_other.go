//go:build !linux

package appdata

import "context"

// IsSupported reports whether this operating system is searched.
const IsSupported = false

func search(context.Context, []Service, []string) Result { return Result{} }

func recheck([]Service, []string, []Directory, bool) []Directory { return nil }
