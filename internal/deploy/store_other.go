//go:build !linux

package deploy

func checkSpace(map[string]int64) error { return ErrUnsupported }
