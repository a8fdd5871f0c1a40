// Package clitest checks the help pages of a program.
package clitest

import (
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/cliutil"
)

var (
	shellWord   = regexp.MustCompile(`"[^"]*"|\S+`)
	shellSuffix = regexp.MustCompile(` [|>] .*`) // A pipe or a redirection.
)

// CheckExamples checks that each help page has examples, and that each example parses and runs the command of its
// page. reorder prepares the arguments as the program does. No action is executed.
func CheckExamples(t *testing.T, newApp func() *cli.App, reorder func(*cli.App, []string) []string) {
	check := func(page []string, examples string) {
		if examples == "" {
			t.Errorf("the help page %q has no example: set UsageText", page)
		}
		for example := range strings.Lines(examples) {
			app := newApp()
			words := shellWord.FindAllString(shellSuffix.ReplaceAllString(example, ""), -1)
			for i := range words {
				words[i] = strings.Trim(words[i], `"`)
			}
			var reached []string
			cliutil.Walk(app, func(path []string, c *cli.Command) {
				c.Action = func(ctx *cli.Context) error {
					if acceptsArgs(c, ctx.NArg()) {
						reached = path
					}
					return nil
				}
			})
			app.Writer, app.ErrWriter = io.Discard, io.Discard
			err := app.Run(append([]string{app.Name}, reorder(app, words[1:])...))
			if err != nil || words[0] != app.Name || reached == nil || !belongsTo(reached, page) {
				t.Errorf("the example %q of the help page %q runs %q: %v", example, page, reached, err)
			}
		}
	}
	app := newApp()
	check(nil, app.UsageText)
	cliutil.Walk(app, func(path []string, c *cli.Command) {
		if !app.Command(path[0]).Hidden {
			check(path, c.UsageText)
		}
	})
}

func belongsTo(command, page []string) bool {
	return len(command) >= len(page) && slices.Equal(command[:len(page)], page)
}

// acceptsArgs reports whether n arguments match the usage line of c.
func acceptsArgs(c *cli.Command, n int) bool {
	words := strings.Fields(strings.TrimPrefix(c.ArgsUsage, "-- "))
	required := slices.DeleteFunc(slices.Clone(words), func(w string) bool { return strings.HasPrefix(w, "[") })
	return n >= len(required) && (n <= len(words) || strings.Contains(c.ArgsUsage, "..."))
}
