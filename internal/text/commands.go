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

// UnreachableGroupAdvice returns the advice for a group that another node cannot reach on its owner. The
// reporting node may itself have lost the client network, in which case moving the group there would cause an
// outage.
func UnreachableGroupAdvice(group, owner string) string {
	return "try it as a client; if that fails, look at the firewall of " + owner + ", or run `hactl group move " + group +
		"`; if it works, do not move it, and look at the network of the node that reports this"
}
