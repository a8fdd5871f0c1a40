//go:build !linux

package deploy

import "time"

func checkSpace(map[string]int64) error { return ErrUnsupported }

func (Store) pruneLargeFiles(string, time.Time) error { return nil }

// Destinations returns nothing, because only Linux members install files.
func (Store) Destinations(string) []string { return nil }
