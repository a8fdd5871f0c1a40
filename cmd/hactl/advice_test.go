package main

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"hacluster/internal/api"
)

// A machine that has just been given the programs has no agent that could be started.
func TestAMachineOfNoClusterIsToldToJoinOne(t *testing.T) {
	e := newEnv(&buffer{}, &buffer{})
	e.Config = filepath.Join(t.TempDir(), "had.toml")
	_, err := e.status(t.Context())
	e.close()
	var told *api.Error
	if err == nil {
		t.Skip("needs a machine on which no agent runs")
	}
	if !errors.As(err, &told) || !strings.Contains(told.Hint, "hactl join") {
		t.Errorf("got %v", err)
	}
}

// The variable of a script that is not set must not have the whole cluster left alone.
func TestMaintenanceOfNothingIsNotThatOfTheCluster(t *testing.T) {
	for _, args := range [][]string{{""}, {"--group", ""}, {"--node="}} {
		var out, errs buffer
		if code := run(append([]string{"maintenance", "on"}, args...), &out, &errs); code != exitUsage {
			t.Errorf("%q: exit code %d: %s", args, code, errs.String())
		}
	}
}

func TestMaintenanceOfAnArgumentNamesTheFlags(t *testing.T) {
	var out, errs buffer
	if code := run([]string{"maintenance", "on", "web"}, &out, &errs); code != exitUsage ||
		!strings.Contains(errs.String(), "--group web") {
		t.Errorf("exit code %d: %s", code, errs.String())
	}
}

// Whoever follows an advice word by word must not be told that there is no such command or option.
func TestCommandsInMessagesAreAccepted(t *testing.T) {
	// where the parts of a text meet, and where something is put in
	joined := regexp.MustCompile(`"\s*\+\s*(?:([\w.()\[\]]+)\s*\+\s*)?"|%(?:\[\d\])?[sdv]`)
	comments := regexp.MustCompile(`(?m)(^|\s)//.*$`)
	quoted := regexp.MustCompile("`hactl ([^`\n\"]+)`")
	var unheard func([]*cli.Command)
	unheard = func(all []*cli.Command) {
		for _, c := range all {
			if unheard(c.Subcommands); len(c.Subcommands) == 0 {
				c.Action = func(*cli.Context) error { return nil }
			}
		}
	}
	tried := 0
	err := filepath.WalkDir("../..", func(path string, _ fs.DirEntry, err error) error {
		if err != nil || !strings.HasSuffix(path, ".go") || strings.HasSuffix(path, "_test.go") {
			return err
		}
		text, err := os.ReadFile(path)
		whole := joined.ReplaceAllStringFunc(comments.ReplaceAllString(string(text), ""), func(s string) string {
			if s[0] == '"' && joined.FindStringSubmatch(s)[1] == "" {
				return ""
			}
			return "group"
		})
		for _, m := range quoted.FindAllStringSubmatch(whole, -1) {
			app := lone().env().app()
			unheard(app.Commands)
			tried++
			if err := app.RunContext(t.Context(), append([]string{"hactl"}, arrange(app, strings.Fields(m[1]))...)); err != nil {
				t.Errorf("%s: `hactl %s`: %v", path, m[1], err)
			}
		}
		return err
	})
	if err != nil || tried < 50 {
		t.Errorf("%d commands, %v", tried, err)
	}
}
