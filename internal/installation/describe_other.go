//go:build !linux

package installation

// IsPackaged returns false, because packages are known only on Linux.
func (in Installation) IsPackaged(string) bool { return false }

// IsOptional returns false, because packages are known only on Linux.
func (in Installation) IsOptional(string) bool { return false }
