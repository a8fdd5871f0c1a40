//go:build !linux

package resources

// UnitName returns the name of a service of Windows, which has no aliases.
func UnitName(name string) string { return name }
