package installation

import (
	"regexp"
	"strconv"
	"strings"
)

// shutdown.sh only sends a command to Tomcat's shutdown port. When the script returns, systemd sends SIGTERM. Tomcat has
// removed its handler for that signal by then, so it exits without saving the sessions of an application that is still
// stopping. Without ExecStop=, SIGTERM itself starts an orderly stop, and systemd waits for its end.

// stopScriptPattern matches the end of a command that runs Tomcat's stop script, also within a shell command. It captures
// the script and the seconds for which it waits.
var stopScriptPattern = regexp.MustCompile(`(?:^|[ /])(shutdown\.sh|catalina\.sh stop)(?: (\d+))?(?: -force)?['"]?$`)

// sufficientStopSeconds is the shortest wait that counts as long enough for an application's stop. The default is 5.
const sufficientStopSeconds = 30

// isStopUnawaited reports whether the last stop command of a unit returns while Tomcat may still be stopping.
func isStopUnawaited(command string, env map[string]string, server ServerElement) bool {
	m := stopScriptPattern.FindStringSubmatch(command)
	if m == nil {
		return false
	}
	seconds, _ := strconv.Atoi(m[2])
	waits := env["CATALINA_PID"] != "" && seconds >= sufficientStopSeconds

	// Without a shutdown port, a signal stops Tomcat, and a second signal does no harm.
	usesSignal := strings.HasPrefix(server.Port, "-") && !strings.Contains(command, "-force")
	return !waits && !usesSignal
}
