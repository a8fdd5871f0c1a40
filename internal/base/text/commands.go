package text

import "strings"

// releaseNumber returns "1.2.3" for the version "v1.2.3". It returns "" for a version that is not a release.
func releaseNumber(version string) string {
	number, ok := strings.CutPrefix(version, "v")
	if !ok || strings.ContainsAny(number, "-+") {
		return ""
	}
	return number
}
