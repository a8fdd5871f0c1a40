package main

import (
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"
)

func TestEveryCommandAndFlagIsDocumented(t *testing.T) {
	b, err := os.ReadFile("../../docs/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	doc := string(b)
	app := newEnv(&buffer{}, &buffer{}).newApp()
	flags := func(of string, fs []cli.Flag) {
		for _, f := range fs {
			if name := "`--" + f.Names()[0]; !strings.Contains(doc, name) {
				t.Errorf("%s %s is not in docs/cli.md", of, name)
			}
		}
	}
	flags("hactl", app.Flags)
	var walk func(prefix string, cs []*cli.Command)
	walk = func(prefix string, cs []*cli.Command) {
		for _, c := range cs {
			name := strings.TrimSpace(prefix + " " + c.Name)
			if c.Hidden || name == "help" {
				continue
			}
			if len(c.Subcommands) == 0 && !regexp.MustCompile(`(?m)^###.*\b`+name+`\b`).MatchString(doc) {
				t.Errorf("%s has no heading in docs/cli.md", name)
			}
			flags(name, c.VisibleFlags())
			walk(name, c.Subcommands)
		}
	}
	walk("", app.Commands)
}

func TestUpgradeOutputMatchesManual(t *testing.T) {
	doc, err := os.ReadFile("../../docs/cli.md")
	if err != nil {
		t.Fatal(err)
	}
	screen, err := os.ReadFile("testdata/upgrade-status.golden")
	if err != nil {
		t.Fatal(err)
	}
	if text, _, _ := strings.Cut(string(screen), "--- exit"); !strings.Contains(string(doc), "```\n"+text+"```\n") {
		t.Errorf("docs/cli.md does not show this:\n%s", text)
	}
}
