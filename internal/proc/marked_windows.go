package proc

// FindMarked finds nothing: Windows does not show the environment of another process.
func FindMarked(string) []MarkedProcess { return nil }
