package systemd

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	sdbus "github.com/coreos/go-systemd/v22/dbus"
	"github.com/godbus/dbus/v5"

	"hacluster/internal/clock"
	"hacluster/internal/proc"
)

// Command is a command that systemd runs as a unit of its own. What had itself starts has the limits of had's unit: it
// can neither mount anything for others nor write below /etc.
type Command struct {
	Unit   *Driver
	Args   []string
	Env    []string
	Folder string // where its files are for a moment; only root may read them
	Log    string // where it prints; empty: the output is returned
	Stays  bool   // what it leaves running goes on, and belongs to the unit
}

// ErrNoRoom reports a command that never began, as when /run is full.
var ErrNoRoom = errors.New("its files cannot be written")

// unitLog is the syslog level of what systemd writes about such a unit (LogLevelMax=, notice).
const unitLog = int32(5)

// wrapper keeps the exit code where systemd does not take it for a failure: most codes of a monitor are answers.
// It is run from a file: after a reload systemd 252 has a backslash before each $ and ; of a command line.
const wrapper = `"$1" "$2"; echo $? >"$3"`

// Run waits until the command has ended, and returns its exit code. Everything that it has started is killed when ctx
// ends before that. The error wraps bus.ErrNoSystemd if a command without Log never began.
func (c Command) Run(ctx context.Context) (code int, said string, err error) {
	s, err := Connect(ctx)
	if err != nil {
		return 0, "", err
	}
	if err := os.MkdirAll(c.Folder, 0o755); err != nil {
		return 0, "", fmt.Errorf("running %s: %w: %w", c.Args[0], ErrNoRoom, err)
	}
	dir, err := os.MkdirTemp(c.Folder, "run-")
	if err != nil {
		return 0, "", fmt.Errorf("running %s: %w: %w", c.Args[0], ErrNoRoom, err)
	}
	defer os.RemoveAll(dir)
	result, out := filepath.Join(dir, "exit"), c.Log
	if out == "" {
		out = filepath.Join(dir, "output")
	}
	if err := cmp.Or(os.WriteFile(filepath.Join(dir, "env"), EnvironmentFile(c.Env), 0o600),
		os.WriteFile(filepath.Join(dir, "sh"), []byte(wrapper), 0o600)); err != nil {
		return 0, "", fmt.Errorf("running %s: %w: %w", c.Args[0], ErrNoRoom, err)
	}
	properties := c.properties(dir, out, result)
	ended := func(p unitProps) bool {
		_, err := os.Stat(result)
		return err == nil && p.Active != "activating"
	}
	err = c.Unit.job(ctx, "fail", func(ctx context.Context, unit, mode string, done chan<- string) (int, error) {
		for {
			n, err := s.StartTransientUnitContext(ctx, unit, mode, properties, done)
			if ErrorName(err) != Name+".UnitExists" || !clock.Sleep(ctx, 20*time.Millisecond) {
				return n, err
			}
			_ = s.ResetFailedUnitContext(ctx, unit) // systemd has not forgotten the one before
		}
	}, ended)
	if ctx.Err() != nil {
		kill, cancel := context.WithTimeout(context.WithoutCancel(ctx), c.Unit.spec.StopBudget)
		defer cancel()
		err = errors.Join(ctx.Err(), c.Unit.Kill(kill))
	}
	if c.Log == "" {
		text, unopened := os.ReadFile(out)
		if ctx.Err() != nil && unopened != nil { // systemd opens it first
			return 0, "", errors.Join(ErrNoSystemd, err)
		}
		said = string(text[max(0, len(text)-proc.TailLimit):])
	}
	if err != nil {
		return 0, said, err
	}
	text, err := os.ReadFile(result)
	if errors.Is(err, fs.ErrNotExist) {
		return 0, said, fmt.Errorf("%s was killed", c.Args[0])
	}
	code, bad := strconv.Atoi(strings.TrimSpace(string(text)))
	return code, said, errors.Join(err, bad)
}

// properties are those of the unit that runs the command by the files in dir. It writes its exit code to result.
func (c Command) properties(dir, out, result string) []sdbus.Property {
	properties := []sdbus.Property{sdbus.PropDescription("had: " + strings.Join(c.Args, " ")), sdbus.PropType("oneshot"),
		sdbus.PropRemainAfterExit(c.Stays), sdbus.PropExecStart(append([]string{"/bin/sh", filepath.Join(dir, "sh")},
			append(c.Args, result)...), false)}
	for name, value := range map[string]any{"StandardOutputFileToAppend": out, "StandardErrorFileToAppend": out,
		"EnvironmentFiles": []EnvironmentPath{{Path: filepath.Join(dir, "env")}}, "LogLevelMax": unitLog,
		// Without SIGPIPE a loop that writes into a closed pipe never ends.
		"IgnoreSIGPIPE": false,
		"CollectMode":   "inactive-or-failed", "DefaultDependencies": false} { // had stops it before the machine ends
		properties = append(properties, sdbus.Property{Name: name, Value: dbus.MakeVariant(value)})
	}
	return properties
}
