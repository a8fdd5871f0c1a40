package health

import (
	"cmp"
	"context"
	"errors"
	"os/exec"
	"strings"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/schema"
	"hacluster/internal/base/secret"
)

// waitDelay limits the wait for the output pipe, which a descendant outside the script's process group may
// keep open.
const waitDelay = cleanupTimeout / 2

// KindScript runs a command, which passes by exiting with 0. It optionally follows the conventions of Nagios
// plugins.
const KindScript Kind = "script"

var scriptType = Type{
	Kind:   KindScript,
	Source: FromCommand,
	Keys: []schema.Key{
		{Name: "command", Type: schema.Command, Required: true, Example: `["/usr/local/bin/check"]`,
			Doc: "Program and arguments to run. Exit code 0 means success, and any other code means failure."},
		{Name: "nagios", Type: schema.Boolean, Default: false, Example: `true`,
			Doc: "Whether the command is a Nagios plugin. Exit code 1 is then a warning, and 3 (unknown) is ignored."},
	},
	SettingsHint: "command",
	Level:        IsAlive,
	Fall:         3,
	Rise:         2,
	Parse:        parseScript,
	NewCheck:     newScriptCheck,
}

func parseScript(t *schema.Table, s *Spec, _ string) {
	s.Command = t.RequiredCommand("command")
	s.Nagios = t.Bool("nagios", false)
}

// newScriptCheck returns a check that runs s.Command with no input, a minimal environment and its own process
// group. The group is killed when the script exits. On a timeout, all descendants are killed too.
func newScriptCheck(s Spec, _ UnitStateFunc) CheckFunc {
	return func(ctx context.Context) Observation { return runScript(ctx, s.Command, s.Nagios) }
}

func runScript(ctx context.Context, command []string, nagios bool) Observation {
	out := &proc.HeadBuffer{}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = out, out // With the same writer, exec uses one pipe and one goroutine.
	cmd.Env = proc.Environment()
	cmd.WaitDelay = waitDelay
	err := proc.Run(cmd)
	text := []byte(secret.RedactKnown(out.String(), secret.InArguments(command[1:])))

	var exit *exec.ExitError
	switch {
	case cmd.Process == nil:
		return brokenCheckf("%v", err)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return observef(Timeout, "the script timed out and was killed; output so far: %s",
			cmp.Or(statusLine(text), "no output"))
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return classifyExitCode(cmd.ProcessState.ExitCode(), nagios, text)
	case errors.As(err, &exit) && exit.Exited():
		return classifyExitCode(exit.ExitCode(), nagios, text)
	}
	return observef(Skip, "the script did not exit normally: %v", err)
}

// brokenCheckf returns the observation of a check that cannot run, which says nothing about the service.
func brokenCheckf(format string, args ...any) Observation {
	obs := observef(Skip, "the probe is misconfigured: "+format, args...)
	obs.Broken = true
	return obs
}

// classifyExitCode maps the exit code of a script to an outcome. A shell returns 126 or 127 if it cannot run
// a command. A Nagios plugin returns 1 for WARNING and 3 for UNKNOWN.
func classifyExitCode(code int, nagios bool, out []byte) Observation {
	text := statusLine(out)
	switch {
	case code == 0:
		return Observation{Outcome: Pass, Detail: text}
	case code == 126 || code == 127:
		return brokenCheckf("exit code %d (command not found, or not executable): %s", code, text)
	case nagios && code == 1:
		return Observation{Outcome: Warn, Detail: text}
	case nagios && code == 3:
		return Observation{Outcome: Skip, Detail: text}
	}
	return observef(Fail, "exit code %d%s", code, detailSuffix(text))
}

// statusLine returns the first non-empty line of a script's output, without the Nagios performance data after
// "|".
func statusLine(out []byte) string {
	text := strings.TrimSpace(string(out))
	text, _, _ = strings.Cut(text, "\n")
	text, _, _ = strings.Cut(secret.Redact(text), "|") // The text is stored in the event log.
	return oneLine(text)
}
