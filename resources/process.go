package resources

import (
	"strings"

	"hacluster/internal/base/schema"
)

// KindProcess is one program that stays in the foreground.
const KindProcess Kind = "process"

var processType = Type{
	Kind: KindProcess,
	Keys: []schema.Key{
		{Name: "command", Type: schema.Command, Required: true, Example: `["/usr/bin/java", "-jar", "/opt/app/app.jar"]`,
			Doc: "Program and arguments, which are run without a shell. The program must stay in the foreground."},
		dirKey,
		envKey,
		userKey,
		{Name: "stop_signal", Type: schema.OneOf(stopSignals), Default: "SIGTERM",
			Doc: "Signal that stops the program gracefully."},
		deployDirsKey,
		exclusiveKey,
		freezeTimeoutKey,
	},
	TrackedByName: true,
	Parse: func(t *schema.Table, s *Spec) {
		s.DeployDirs = parseDeployDirs(t)
		s.Command = t.RequiredCommand("command")
		s.parseExecSettings(t)
		s.StopSignal = schema.Enum(t, "stop_signal", "SIGTERM", stopSignals)
	},
}

var stopSignals = []string{"SIGTERM", "SIGINT", "SIGQUIT", "SIGHUP", "SIGUSR1", "SIGUSR2", "SIGWINCH", "SIGKILL"}

// These keys are read by parseExecSettings.
var (
	dirKey = schema.Key{Name: "dir", Type: schema.AbsolutePath, Example: `"/opt/app"`,
		Doc: "Absolute path of the working directory."}
	envKey = schema.Key{Name: "env", Type: schema.MapOf(schema.String), Example: `{ LANG = "C.UTF-8" }`,
		Doc: "Environment variables, which are added to a minimal environment on Linux, and to that of the agent on Windows."}
	userKey = schema.Key{Name: "user", Type: schema.String, DefaultDoc: "the user that runs had", Example: `"app"`,
		Doc: "User account under which the service runs. Linux only."}
)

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
