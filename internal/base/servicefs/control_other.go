//go:build !linux

package servicefs

// IsRootsAlone returns false. On Windows, Tomcat's installer lets the service write its own configuration.
func IsRootsAlone(string) bool { return false }
