package main

import (
	"io"
	"testing"

	"github.com/urfave/cli/v2"

	"hacluster/internal/cliutil/clitest"
)

func TestEveryHelpPageHasValidExamples(t *testing.T) {
	clitest.CheckExamples(t, func() *cli.App { return newApp(io.Discard, io.Discard) },
		func(_ *cli.App, args []string) []string { return args })
}
