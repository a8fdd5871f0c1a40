package health

import (
	"cmp"
	"context"
	"errors"
	"os/exec"
	"strings"

	"hacluster/internal/proc"
	"hacluster/internal/schema"
	"hacluster/internal/secret"
)

// waitDelay bounds the wait for a pipe that a grandchild outside the script's process group still holds open.
const waitDelay = cleanupTimeout / 2

// KindScript runs a command. Exit code 0 passes, or those of Nagios plugins.
const KindScript Kind = "script"

var scriptType = Type{Kind: KindScript, Keys: []string{"command", "nagios"}, SettingsHint: "command",
	Level: IsAlive, Fall: 3, Rise: 2, Source: FromCommand, NewCheck: newScriptCheck,
	Parse: func(t *schema.Table, s *Spec, _ string) {
		s.Command = schema.RequiredCommand(t, "command")
		s.Nagios = t.Bool("nagios", false)
	}}

// newScriptCheck builds a probe that runs a command and uses its exit code. The command gets no input, a minimal
// environment and its own process group. That group is killed when the script ends, and at a timeout all of its
// descendants are.
func newScriptCheck(s Spec, _ UnitStateFunc) CheckFunc {
	return func(ctx context.Context) Observation { return runScript(ctx, s.Command, s.Nagios) }
}

func runScript(ctx context.Context, command []string, nagios bool) Observation {
	out := &proc.HeadBuffer{}
	cmd := exec.CommandContext(ctx, command[0], command[1:]...)
	cmd.Stdout, cmd.Stderr = out, out // the same writer: exec then uses one pipe and one goroutine
	cmd.Env = proc.Environment()
	cmd.WaitDelay = waitDelay
	err := proc.Run(cmd)
	text := []byte(out.String())

	var exit *exec.ExitError
	switch {
	case cmd.Process == nil:
		return brokenCheckf("%v", err)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return observef(Timeout, "the script was killed at its timeout; so far: %s", cmp.Or(statusLine(text), "no output"))
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return classifyExitCode(cmd.ProcessState.ExitCode(), nagios, text)
	case errors.As(err, &exit) && exit.Exited():
		return classifyExitCode(exit.ExitCode(), nagios, text)
	}
	return observef(Skip, "the script did not end on its own: %v", err)
}

// brokenCheckf is the answer of a check that cannot run. It proves nothing about the service.
func brokenCheckf(format string, args ...any) Observation {
	a := observef(Skip, "the check itself is broken: "+format, args...)
	a.Broken = true
	return a
}

// classifyExitCode: 0 passes, every other code fails. For a Nagios plugin, 1 is a warning and 3 means unknown. A shell
// that cannot run a command returns 126 or 127.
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

// statusLine returns the plugin's status text: the first line that is not empty, without the performance data after "|".
func statusLine(out []byte) string {
	text := strings.TrimSpace(string(out))
	text, _, _ = strings.Cut(text, "\n")
	text, _, _ = strings.Cut(secret.Redact(text), "|") // it becomes part of the history
	return oneLine(text)
}
