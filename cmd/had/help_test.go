package main

import (
	"flag"
	"io"
	"runtime"
	"testing"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/cliutil/clitest"
	"hacluster/test/report"
)

func TestEveryHelpPageHasValidExamples(t *testing.T) {
	clitest.CheckExamples(t, func() *cli.App { return newApp(io.Discard, io.Discard) },
		func(_ *cli.App, args []string) []string { return args })
}

var rewrite = flag.Bool("rewrite", false, "rewrite the command reference in the manual")

func TestManualListsCommands(t *testing.T) {
	if runtime.GOOS != "linux" {
		t.Skip("the manual shows the help for Linux")
	}
	app := newApp(io.Discard, io.Discard)
	report.CheckSection(t, "../../docs/reference/had.md", "commands", clitest.CommandReference(app), *rewrite)
}
