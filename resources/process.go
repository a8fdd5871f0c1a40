package resources

import (
	"strings"

	"hacluster/internal/schema"
)

// KindProcess is one program that stays in the foreground.
const KindProcess Kind = "process"

var processType = Type{
	Kind:          KindProcess,
	Keys:          []string{"command", "dir", "env", "user", "stop_signal", "exclusive", "freeze_timeout"},
	Required:      []string{"command"},
	TrackedByName: true,
	Parse: func(t *schema.Table, s *Spec) {
		s.Command = t.RequiredCommand("command")
		s.parseExecSettings(t)
		s.StopSignal = schema.Enum(t, "stop_signal", "SIGTERM", stopSignals)
	},
}

var stopSignals = []string{"SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2", "SIGWINCH", "SIGKILL"}

// parseExecSettings reads the working directory, environment and user of a program.
func (s *Spec) parseExecSettings(t *schema.Table) {
	s.Dir = t.AbsolutePath("dir")
	s.Env = t.StringMap("env", func(name, value string) (reason, hint string) {
		if name == "" || strings.ContainsAny(name, "=\x00") || strings.ContainsRune(value, 0) {
			return "not a valid environment variable", `remove "=" and NUL characters`
		}
		return "", ""
	})
	s.User = t.Str("user", "")
}
