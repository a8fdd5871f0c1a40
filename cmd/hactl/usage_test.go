package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/cliutil"
	"hacluster/internal/base/cliutil/clitest"
	"hacluster/internal/core/cluster"
)

func TestEveryHelpPageHasValidExamples(t *testing.T) {
	clitest.CheckExamples(t, func() *cli.App { return newFixtureWithoutAgent().env().newApp() }, reorderArgs)
}

// The library does not report an error in a template. It prints only the text before the error.
func TestEveryHelpPageIsComplete(t *testing.T) {
	d := newFixtureWithoutAgent()
	cliutil.Walk(d.env().newApp(), func(path []string, c *cli.Command) {
		if c.Hidden || c.Name == "help" { // The help for `help` is the top-level page.
			return
		}
		code := d.hactl(testContext(t), append([]string{"help"}, path...)...)
		page := d.Out.String()
		if code != exitOK || !strings.Contains(page, "\nUsage:\n  hactl "+strings.Join(path, " ")) ||
			!strings.HasSuffix(page, strings.ReplaceAll(c.UsageText, "\n", "\n  ")+"\n") {
			t.Errorf("hactl help %v: exit code %d:\n%s%s", path, code, page, d.Err)
		}
	})
}

func TestSubcommandIsSuggested(t *testing.T) {
	d := newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), "move", "idm"); code != 64 ||
		!strings.Contains(d.Err.String(), "did you mean `hactl group move`?") {
		t.Errorf("%d %s", code, d.Err)
	}
}

func TestSingleNodeRequestNamesNode(t *testing.T) {
	ev := cluster.Event{Kind: string(cluster.CmdGroupAdmin), Group: "idm", Node: "n1", From: "n2", To: "n2",
		Reason: cluster.Reason{Rule: cluster.RuleOnline}}
	if got := eventSubject(ev); got != "idm: n1" {
		t.Errorf("got %q", got)
	}
}

func TestSimilarFlagIsSuggested(t *testing.T) {
	d := newFixtureWithoutAgent()
	if code := d.hactl(testContext(t), "group", "move", "idm", "--drain-timout", "5s"); code != exitUsage ||
		!strings.Contains(d.Err.String(), "unknown option --drain-timout") ||
		!strings.Contains(d.Err.String(), "did you mean --drain-timeout?") {
		t.Errorf("%d %s", code, d.Err)
	}
}

func TestRepeatedFlagIsRejected(t *testing.T) {
	for line, want := range map[string]bool{
		"maintenance on --node n1 --for 1h --node=n2": true,
		"group move --to n1 idm --wait --to n2":       true,
		"maintenance on --reason --for --for 1h":      false,
		"rolling run --pre a -- echo --pre b":         false,
	} {
		d := newFixtureWithoutAgent()
		d.hactl(testContext(t), strings.Fields(line)...)
		if got := strings.Contains(d.Err.String(), "is given twice"); got != want {
			t.Errorf("%s: %s", line, d.Err)
		}
	}
}

func TestInvalidFlagValueShowsExample(t *testing.T) {
	d, tried := newFixtureWithoutAgent(), 0
	try := func(path []string, flags []cli.Flag) {
		for _, f := range flags {
			if f == cli.HelpFlag {
				continue
			}
			want := ""
			switch f.(type) {
			case cliutil.DurationFlag:
				want = `"1x" is not a duration`
			case *cli.StringFlag, *cli.StringSliceFlag, *cli.BoolFlag:
				continue
			default:
				want = `"1x" is not a number`
			}
			tried++
			args := append(slices.Clone(path), "--"+f.Names()[0], "1x")
			if code := d.hactl(testContext(t), args...); code != exitUsage || !strings.Contains(d.Err.String(), want) ||
				!strings.Contains(d.Err.String(), " such as ") {
				t.Errorf("%v: exit code %d: %s", args, code, d.Err)
			}
		}
	}
	var each func(path []string, commands []*cli.Command)
	each = func(path []string, commands []*cli.Command) {
		for _, c := range commands {
			below := append(slices.Clone(path), c.Name)
			try(below, c.Flags)
			each(below, c.Subcommands)
		}
	}
	app := d.env().newApp()
	try(nil, app.Flags)
	each(nil, app.Commands)
	if tried < 10 {
		t.Errorf("%d flags only", tried)
	}
}
