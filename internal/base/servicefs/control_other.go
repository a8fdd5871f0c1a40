//go:build !linux

package servicefs

import "os"

// IsRootsAlone returns false. On Windows, Tomcat's installer lets the service write its own configuration.
func IsRootsAlone(string) bool { return false }

// FindAudience returns SomeAccounts, because the mode of a file means nothing on Windows.
func FindAudience(*os.File) Audience { return SomeAccounts }
