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
const waitDelay = Epsilon / 2

// KindScript runs a command. Exit code 0 passes, or those of Nagios plugins.
const KindScript Kind = "script"

var scriptType = Type{Kind: KindScript, Keys: []string{"command", "nagios"}, Target: "command",
	Level: IsAlive, Fall: 3, Rise: 2, Source: FromCommand, Ask: newScript,
	Parse: func(t *schema.Table, s *Spec, _ string) {
		s.Command = schema.RequiredCommand(t, "command")
		s.Nagios = t.Bool("nagios", false)
	}}

// newScript builds a probe that runs a command and uses its exit code. The command gets no input, a minimal
// environment and its own process group. That group is killed when the script ends, and at a timeout all of its
// descendants are.
func newScript(s Spec, _ Units) Asker {
	return func(ctx context.Context) Answer { return runScript(ctx, s.Command, s.Nagios) }
}

func runScript(ctx context.Context, command []string, nagios bool) Answer {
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
		return unusable("%v", err)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		return say(Timeout, "the script was killed at its timeout; so far: %s", cmp.Or(firstLine(text), "no output"))
	case err == nil, errors.Is(err, exec.ErrWaitDelay):
		return judgeScript(cmd.ProcessState.ExitCode(), nagios, text)
	case errors.As(err, &exit) && exit.Exited():
		return judgeScript(exit.ExitCode(), nagios, text)
	}
	return say(Skip, "the script did not end on its own: %v", err)
}

// unusable is the answer of a check that cannot run. It proves nothing about the service.
func unusable(format string, args ...any) Answer {
	a := say(Skip, "the check itself is broken: "+format, args...)
	a.Broken = true
	return a
}

// judgeScript: 0 passes, every other code fails. For a Nagios plugin, 1 is a warning and 3 means unknown. A shell
// that cannot run a command returns 126 or 127.
func judgeScript(code int, nagios bool, out []byte) Answer {
	text := firstLine(out)
	switch {
	case code == 0:
		return Answer{Outcome: Pass, Detail: text}
	case code == 126 || code == 127:
		return unusable("exit code %d (command not found, or not executable): %s", code, text)
	case nagios && code == 1:
		return Answer{Outcome: Warn, Detail: text}
	case nagios && code == 3:
		return Answer{Outcome: Skip, Detail: text}
	}
	return say(Fail, "exit code %d%s", code, detail(text))
}

// firstLine returns the plugin's status text: the first line that is not empty, without the performance data after "|".
func firstLine(out []byte) string {
	text := strings.TrimSpace(string(out))
	text, _, _ = strings.Cut(text, "\n")
	text, _, _ = strings.Cut(secret.Redact(text), "|") // it becomes part of the history
	return oneLine(text)
}
