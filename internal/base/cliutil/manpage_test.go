package cliutil

import (
	"strings"
	"testing"
	"time"

	"github.com/urfave/cli/v2"
)

func exampleApp() *cli.App {
	app := &cli.App{Name: "tool", Usage: "does all of it", Description: "Exit codes:\n  0    done\n  1    failed",
		Flags: []cli.Flag{&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "table", Usage: "table or json"}},
		Commands: []*cli.Command{
			{Name: "group", Usage: "not a command of its own", Subcommands: []*cli.Command{
				{Name: "move", Usage: "move a group", ArgsUsage: "GROUP", Description: ".hidden files stay\n'quoted' ones too",
					Flags: []cli.Flag{&cli.DurationFlag{Name: "drain-timeout", Value: time.Hour, Usage: "how `LONG`"},
						&cli.BoolFlag{Name: "wait", Usage: "until it is done"}, &cli.IntFlag{Name: "port", Value: 7400}}}}},
			{Name: "__secret", Usage: "for the shell", Hidden: true},
		}}
	Prepare(app, nil)
	return app
}

func TestDescribeFlag(t *testing.T) {
	got := map[string]string{}
	for _, f := range append(exampleApp().Flags, exampleApp().Commands[0].Subcommands[0].Flags...) {
		label, usage := DescribeFlag(f)
		got[label] = usage
	}
	for label, want := range map[string]string{"--output, -o OUTPUT": "table or json (default: table)",
		"--drain-timeout LONG": "how LONG (default: 1h)", "--wait": "until it is done", "--port N": " (default: 7400)"} {
		if got[label] != want {
			t.Errorf("%s: %q, want %q", label, got[label], want)
		}
	}
}

func TestManPageOmitsHiddenCommands(t *testing.T) {
	page, err := ManPage(exampleApp(), "v1.2.3", "had(8)")
	if err != nil || !strings.Contains(page, "tool group move GROUP") {
		t.Errorf("%v: %s", err, page)
	}
	if strings.Contains(page, "secret") {
		t.Error("a hidden command is shown")
	}
}
