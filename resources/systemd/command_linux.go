package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"hacluster/internal/base/clock"
	"hacluster/internal/base/proc"
)

// Command is a command that systemd runs as a transient unit. A direct child would inherit the sandbox of
// had's unit, in which mounts are private and /etc is read-only.
type Command struct {
	Unit            *Driver
	Args            []string // the program and exactly one argument
	Env             []string
	TempDir         string // parent of a private directory for the command's temporary files
	Log             string // file that receives the output; if empty, Run returns the output
	RemainAfterExit bool   // keeps the unit and its remaining processes after the command exits
}

// ErrTempFiles reports that a command was not started because its temporary files could not be written, for
// example when /run is full.
var ErrTempFiles = errors.New("cannot write temporary files")

// logLevelNotice limits what systemd logs about a transient unit (LogLevelMax=).
const logLevelNotice = int32(5)

// wrapperScript saves the exit code in a file, because systemd would treat the normal results of a monitor
// action as failures. The script is run from a file, because systemd 252 escapes each $ and ; of a command
// line after a reload.
const wrapperScript = `"$1" "$2"; echo $? >"$3"`

// Run waits for the command and returns its exit code and the end of its output. If ctx is done first, it
// kills the unit. The error wraps ErrNoSystemd if systemd is unreachable or did not start a command without
// Log in time.
func (c Command) Run(ctx context.Context) (code int, output string, err error) {
	conn, err := Connect(ctx)
	if err != nil {
		return 0, "", err
	}
	dir, err := c.writeTempFiles()
	if err != nil {
		return 0, "", fmt.Errorf("running %s: %w: %w", c.Args[0], ErrTempFiles, err)
	}
	defer os.RemoveAll(dir)
	exitCodeFile := filepath.Join(dir, "exit")
	outputFile := cmp.Or(c.Log, filepath.Join(dir, "output"))
	properties := c.properties(dir, outputFile, exitCodeFile)
	finished := func(p unitProps) bool {
		_, err := os.Stat(exitCodeFile)
		return err == nil && p.ActiveState != "activating"
	}
	err = c.Unit.runJob(ctx, "fail", func(ctx context.Context, unit, mode string, done chan<- string) (int, error) {
		for {
			n, err := conn.StartTransientUnitContext(ctx, unit, mode, properties, done)
			if dbusErrorName(err) != busName+".UnitExists" {
				return n, err
			}
			if !clock.Sleep(ctx, 20*time.Millisecond) {
				return n, err
			}
			_ = conn.ResetFailedUnitContext(ctx, unit) // systemd has not yet unloaded the previous unit of this name.
		}
	}, finished)
	if ctx.Err() != nil {
		killCtx, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.Unit.spec.KillTimeout)
		defer cancel()
		err = errors.Join(ctx.Err(), c.Unit.Kill(killCtx))
	}
	if c.Log == "" {
		text, readErr := os.ReadFile(outputFile)
		if ctx.Err() != nil && readErr != nil { // systemd creates the file before it starts the command.
			return 0, "", errors.Join(ErrNoSystemd, err)
		}
		output = string(text[max(0, len(text)-proc.TailLimit):])
	}
	if err != nil {
		return 0, output, err
	}
	text, err := os.ReadFile(exitCodeFile)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, output, fmt.Errorf("%s was killed", c.Args[0])
	}
	code, parseErr := strconv.Atoi(strings.TrimSpace(string(text)))
	return code, output, errors.Join(err, parseErr)
}

// writeTempFiles creates a private directory with the environment file and the wrapper script.
func (c Command) writeTempFiles() (dir string, err error) {
	if err := os.MkdirAll(c.TempDir, 0o755); err != nil {
		return "", err
	}
	dir, err = os.MkdirTemp(c.TempDir, "run-")
	if err != nil {
		return "", err
	}
	envErr := os.WriteFile(filepath.Join(dir, "env"), formatEnvironmentFile(c.Env), 0o600)
	scriptErr := os.WriteFile(filepath.Join(dir, "sh"), []byte(wrapperScript), 0o600)
	if err := cmp.Or(envErr, scriptErr); err != nil {
		os.RemoveAll(dir)
		return "", err
	}
	return dir, nil
}

// properties defines the transient unit. dir contains its environment file and the wrapper script.
func (c Command) properties(dir, outputFile, exitCodeFile string) []sdbus.Property {
	property := func(name string, value any) sdbus.Property {
		return sdbus.Property{Name: name, Value: dbus.MakeVariant(value)}
	}
	argv := slices.Concat([]string{"/bin/sh", filepath.Join(dir, "sh")}, c.Args, []string{exitCodeFile})
	return []sdbus.Property{
		sdbus.PropDescription("had: " + strings.Join(c.Args, " ")),
		sdbus.PropType("oneshot"),
		sdbus.PropRemainAfterExit(c.RemainAfterExit),
		sdbus.PropExecStart(argv, false),
		property("StandardOutputFileToAppend", outputFile),
		property("StandardErrorFileToAppend", outputFile),
		property("EnvironmentFiles", []environmentFileEntry{{Path: filepath.Join(dir, "env")}}),
		property("LogLevelMax", logLevelNotice),
		property("CollectMode", "inactive-or-failed"),
		// Without SIGPIPE, a shell loop that writes to a closed pipe never terminates.
		property("IgnoreSIGPIPE", false),
		// At shutdown, had stops the service through its OCF agent. systemd must not kill it first.
		property("DefaultDependencies", false),
	}
}

// environmentFileEntry is an element of the D-Bus property EnvironmentFiles.
type environmentFileEntry struct {
	Path     string
	Optional bool
}

// formatEnvironmentFile encodes variables for formatEnvironmentFile= (systemd.exec(5)). A file is used because
// every user can read the Environment property, and the variables may be secret.
func formatEnvironmentFile(env []string) []byte {
	var b strings.Builder
	escape := strings.NewReplacer(`\`, `\\`, `"`, `\"`, "`", "\\`", "$", `\$`)
	for _, e := range env {
		name, value, _ := strings.Cut(e, "=")
		b.WriteString(name + `="` + escape.Replace(value) + "\"\n")
	}
	return []byte(b.String())
}
