package main

import (
	"github.com/urfave/cli/v2"

	"hacluster/internal/base/cliutil"
)

const appDescription = `Options can appear anywhere on the command line. The options on this page work with every ` +
	`command. For help on a command, run "hactl COMMAND --help".

Exit codes:
  0    Success. For status: the cluster is healthy
  1    The command failed. For status: degraded. For validate: warnings
  2    No quorum. For status: a group is down. For validate: errors
  64   The command line is invalid, or the command requires --yes
  69   The agent is unreachable
  124  The command timed out. The operation may still complete`

const appExamples = `hactl status
hactl switchover web --to tomcat2 --wait
hactl config edit
hactl events --follow`

// manCommand returns the hidden `hactl __man`, which prints the man page for packaging.
func manCommand(e *env) *cli.Command {
	return &cli.Command{Name: "__man", Hidden: true, Action: func(*cli.Context) error {
		page, err := cliutil.ManPage(e.newApp(), version, "had(8), /usr/share/doc/had/docs/index.md")
		e.printf("%s", page)
		return err
	}}
}

// helpCommand replaces the library's help command, which does not descend into subcommands.
func helpCommand(e *env) *cli.Command {
	return &cli.Command{Name: "help", Usage: "Show the help for a command", ArgsUsage: "[COMMAND...]",
		UsageText: "hactl help node drain",
		Action: func(c *cli.Context) error {
			app := e.newApp()
			commands := app.Commands
			for _, word := range c.Args().Slice() {
				command := findCommand(commands, word)
				if command == nil {
					return usagef("see `hactl help`", "unknown command %q", word)
				}
				commands = command.Subcommands
			}
			return app.RunContext(c.Context, append(append([]string{app.Name}, c.Args().Slice()...), "--help"))
		}}
}
