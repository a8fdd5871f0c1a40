// This file has what differs between operating systems in the advice of messages: the commands that control a
// service, and the account that may do it. A message about another node uses the words of this one: most clusters run
// on one operating system.
//
// A test in test/arch finds messages that name such a command themselves.

package text

import "strings"

// releaseNumber is the number of a release; empty: the version is none, and has no package.
func releaseNumber(version string) string {
	number, ok := strings.CutPrefix(version, "v")
	if !ok || strings.ContainsAny(number, "-+") {
		return ""
	}
	return number
}

// UnreachableGroupAdvice is what to do when a node does not reach a group on its owner. That node may have lost the network of the
// clients itself, and a move to it would then be an outage.
func UnreachableGroupAdvice(group, owner string) string {
	return "try it as a client; if that fails, look at the firewall of " + owner + ", or run `hactl group move " + group +
		"`; if it works, do not move it, and look at the network of the node that reports this"
}
