package main

import (
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"hacluster/internal/manage/api"
)

// A freshly installed machine has no agent that the user could start.
func TestUnconfiguredMachineGetsJoinHint(t *testing.T) {
	e := newEnv(&buffer{}, &buffer{})
	e.Config = filepath.Join(t.TempDir(), "had.toml")
	_, err := e.fetchStatus(t.Context())
	e.close()
	var apiErr *api.Error
	if err == nil {
		t.Skip("needs a machine on which no agent runs")
	}
	if !errors.As(err, &apiErr) || !strings.Contains(apiErr.Hint, "hactl join") {
		t.Errorf("got %v", err)
	}
}

// An unset shell variable must not put the whole cluster into maintenance mode.
func TestMaintenanceRejectsEmptyScope(t *testing.T) {
	for _, args := range [][]string{{""}, {"--group", ""}, {"--node="}} {
		var out, errs buffer
		if code := run(append([]string{"maintenance", "on"}, args...), &out, &errs); code != exitUsage {
			t.Errorf("%q: exit code %d: %s", args, code, errs.String())
		}
	}
}

func TestMaintenanceArgumentSuggestsFlags(t *testing.T) {
	var out, errs buffer
	if code := run([]string{"maintenance", "on", "web"}, &out, &errs); code != exitUsage ||
		!strings.Contains(errs.String(), "--group web") {
		t.Errorf("exit code %d: %s", code, errs.String())
	}
}

// Every hactl command line that a message suggests must parse.
func TestCommandsInMessagesAreAccepted(t *testing.T) {
	// This matches string concatenations and format verbs.
	joined := regexp.MustCompile(`"\s*\+\s*(?:([\w.()\[\]]+)\s*\+\s*)?"|%(?:\[\d\])?[sdv]`)
	comments := regexp.MustCompile(`(?m)(^|\s)//.*$`)
	quoted := regexp.MustCompile("`hactl ([^`\n\"]+)`")
	var stubActions func([]*cli.Command)
	stubActions = func(all []*cli.Command) {
		for _, c := range all {
			stubActions(c.Subcommands)
			if len(c.Subcommands) == 0 || len(c.Flags) > 0 { // `hactl token` also runs without a subcommand.
				c.Action = func(*cli.Context) error { return nil }
			}
		}
	}
	tried := map[string]bool{}
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		if !bytes.Contains(text, []byte("hactl")) {
			return err
		}
		whole := joined.ReplaceAllStringFunc(comments.ReplaceAllString(string(text), ""), func(s string) string {
			if s[0] == '"' && joined.FindStringSubmatch(s)[1] == "" {
				return ""
			}
			return "group"
		})
		for _, m := range quoted.FindAllStringSubmatch(whole, -1) {
			if tried[m[1]] {
				continue
			}
			tried[m[1]] = true
			app := newFixtureWithoutAgent().env().newApp()
			stubActions(app.Commands)
			if err := app.RunContext(t.Context(), append([]string{"hactl"},
				reorderArgs(app, strings.Fields(m[1]))...)); err != nil {
				t.Errorf("%s: `hactl %s`: %v", path, m[1], err)
			}
		}
		return err
	})
	if err != nil || len(tried) < 50 {
		t.Errorf("%d commands, %v", len(tried), err)
	}
}
