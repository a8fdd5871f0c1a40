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
	return "connect to the virtual IP from a client. " +
		"If that fails, check the firewall of " + owner + ", or run `hactl switchover " + group +
		"`. If the connection works, do not move the group, and check the network of the node that reports the problem"
}
