package java

import (
	"regexp"
	"slices"
	"strings"
)

// TomcatLogHeader matches the first line of a message (org.apache.juli.OneLineFormatter). It captures the time,
// class, method and text. The name of the thread can contain brackets, as in [Tribes-Task-Receiver[Catalina-Channel]-1].
var TomcatLogHeader = regexp.MustCompile(`^\S+ (\d\d:\d\d:\d\d\.\d+) .*?\[.*?\] ([\w.$]+)\.(\w+) (.*)$`)

// HasOtherLogFormat reports whether the end of a catalina log is in a format in which Tomcat's driver finds no failed deployment.
func HasOtherLogFormat(log string) bool {
	const enoughLines = 25 // Tomcat logs more at each start, and few messages have that many lines without an indentation.
	others := 0
	for _, line := range slices.Backward(strings.Split(log, "\n")) {
		switch line = strings.TrimRight(line, "\r"); {
		case line == "", line[0] == '\t':
		case TomcatLogHeader.MatchString(line):
			return false
		default:
			if others++; others == enoughLines {
				return true
			}
		}
	}
	return false
}
