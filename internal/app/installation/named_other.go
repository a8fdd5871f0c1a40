//go:build !linux

package installation

// InspectNamedFiles returns nothing, because the files of options are compared only on Linux.
func (Installation) InspectNamedFiles() []FoundFile { return nil }
