package resources

import (
	"strings"

	"hacluster/config/strict"
)

// KindProcess is one program that stays in the foreground.
const KindProcess Kind = "process"

var processType = Type{Kind: KindProcess,
	Keys:  []string{"command", "dir", "env", "user", "stop_signal", "exclusive", "freeze_timeout"},
	Needs: []string{"command"}, ByName: true,
	Parse: func(t *strict.Table, s *Spec) {
		s.Command = strict.RequiredCommand(t, "command")
		s.parseSurroundings(t)
		s.StopSignal = strict.Enum(t, "stop_signal", "SIGTERM", stopSignals)
	}}

var stopSignals = []string{"SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2", "SIGWINCH", "SIGKILL"}

// parseSurroundings reads the working directory, environment and user of a program.
func (s *Spec) parseSurroundings(t *strict.Table) {
	s.Dir = strict.Absolute(t, "dir")
	s.Env = t.Texts("env", func(name, value string) (reason, hint string) {
		if name == "" || strings.ContainsAny(name, "=\x00") || strings.ContainsRune(value, 0) {
			return "not an environment variable", `remove "=" and NUL characters`
		}
		return "", ""
	})
	s.User = t.Str("user", "")
}
