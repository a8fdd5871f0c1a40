//go:build !linux

package resources

// UnitName returns name unchanged, because only systemd units have aliases.
func UnitName(name string) string { return name }
