package ocf

import (
	"fmt"
	"strings"

	"hacluster/resources"
)

// Exit codes of agents.
const (
	success           = 0
	ExitUnimplemented = 3
	notRunning        = 7
	promoted          = 8
	degraded          = 190 // it serves, and may fail soon
)

// failures says what the other codes mean.
var failures = map[int]string{1: "error", 2: "wrong arguments", 3: "the action is not implemented", 4: "no permission",
	5: "not installed", 6: "not configured", 9: "failed as a promoted clone"}

// DescribeExitCode puts the exit code of an agent into words.
func DescribeExitCode(code int) string {
	if what := failures[code]; what != "" {
		return fmt.Sprintf("exit status %d, %s", code, what)
	}
	return fmt.Sprintf("exit status %d", code)
}

// Status is what the exit code of a monitor says of a resource, and what its output adds. Started tells whether the
// service may run here because of this cluster.
func Status(code int, output string, started bool) resources.Status {
	said := ExitReason(output)
	if said != "" {
		said = ": " + said
	}
	switch {
	case code == success:
		return resources.Status{Running: true, Detail: "its agent reports that it runs"}
	case code == degraded:
		return resources.Status{Running: true, Detail: "its agent reports that it runs, but degraded" + said}
	case code == notRunning:
		return resources.Status{Detail: "stopped"}
	case code == promoted:
		return resources.Status{Failed: true, Leftovers: true,
			Detail: "it runs as a promoted clone of Pacemaker, which had does " +
				"not support: configure it to run alone"}
	case code > 1 && code < notRunning && !started: // the agent itself cannot work, so nothing of it runs
		why := "its agent cannot run it here: " + DescribeExitCode(code) + said
		return resources.Status{Detail: why, Ineligible: why}
	}
	return resources.Status{Failed: true, Leftovers: true, Detail: "its agent reports " + DescribeExitCode(code) + said}
}

// reasonMark begins the line by which an agent explains its exit code (ocf_exit_reason in ocf-shellfuncs).
const reasonMark = "ocf-exit-reason:"

// ExitReason is the last explanation in an agent's output; empty: it gave none.
func ExitReason(output string) string {
	_, rest, _ := strings.Cut(output, reasonMark)
	for {
		_, next, more := strings.Cut(rest, reasonMark)
		if !more {
			break
		}
		rest = next
	}
	line, _, _ := strings.Cut(rest, "\n")
	return strings.TrimSpace(line)
}
