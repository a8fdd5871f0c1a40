package ocf

import (
	"fmt"
	"strings"

	"hacluster/resources"
)

// Exit codes of OCF agents.
const (
	exitSuccess       = 0
	ExitUnimplemented = 3
	exitNotRunning    = 7
	exitPromoted      = 8
	exitDegraded      = 190 // running, but likely to fail soon
)

// failureNames describes the exit codes that report an error.
var failureNames = map[int]string{1: "error", 2: "invalid arguments",
	3: "the action is not implemented", 4: "permission denied",
	5: "not installed", 6: "not configured", 9: "failed as a promoted clone"}

// DescribeExitCode formats an agent's exit code and its meaning for users.
func DescribeExitCode(code int) string {
	if what := failureNames[code]; what != "" {
		return fmt.Sprintf("exit status %d, %s", code, what)
	}
	return fmt.Sprintf("exit status %d", code)
}

// Status interprets the exit code and output of the monitor action. started reports whether the cluster may
// have started the service on this node.
func Status(code int, output string, started bool) resources.Status {
	reason := ExitReason(output)
	if reason != "" {
		reason = ": " + reason
	}
	switch {
	case code == exitSuccess:
		return resources.Status{Running: true, Detail: "the OCF agent reports that the service is running"}
	case code == exitDegraded:
		return resources.Status{Running: true, Detail: "the OCF agent reports that the service is running but " +
			"degraded" + reason}
	case code == exitNotRunning:
		return resources.Status{Detail: "stopped"}
	case code == exitPromoted:
		return resources.Status{Failed: true, Leftovers: true,
			Detail: "the service is running as a promoted Pacemaker clone, which had does not support; configure " +
				"it as a standalone service"}
	case code > 1 && code < exitNotRunning && !started: // Codes 2 to 6 mean that the agent cannot work here.
		why := "the OCF agent cannot run the service on this node: " + DescribeExitCode(code) + reason
		return resources.Status{Detail: why, Ineligible: why}
	}
	return resources.Status{Failed: true, Leftovers: true, Detail: "the OCF agent reports " + DescribeExitCode(code) + reason}
}

// exitReasonPrefix begins the line by which an agent explains its exit code (ocf_exit_reason in ocf-shellfuncs).
const exitReasonPrefix = "ocf-exit-reason:"

// ExitReason returns the last exit reason in an agent's output, or "" if there is none.
func ExitReason(output string) string {
	_, reason, _ := strings.CutLast(output, exitReasonPrefix)
	line, _, _ := strings.Cut(reason, "\n")
	return strings.TrimSpace(line)
}
