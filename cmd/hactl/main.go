// Command hactl inspects and controls a cluster. It sends requests to an agent over the local socket or
// mutual TLS and prints the responses. Only `init`, `join`, `restore`, `node rejoin` and `cluster force-quorum` change
// a node's files, and only on the local machine.
//
// Each command has a function such as statusCommand that declares its flags. Larger commands also have a type
// such as statusCmd that holds the parsed options.
package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/signal"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/cliutil"
	"hacluster/internal/base/text"
)

// linkerVersion is set by the linker: -ldflags "-X main.linkerVersion=v1.2.3".
var linkerVersion string

var version = cliutil.Version(linkerVersion)

func main() { os.Exit(run(os.Args[1:], os.Stdout, os.Stderr)) }

// run runs hactl and returns the exit code. args excludes the program name.
func run(args []string, stdout, stderr io.Writer) int {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	defer stop()
	return newEnv(stdout, stderr).run(ctx, args)
}

// run executes one command line in this environment.
func (e *env) run(ctx context.Context, args []string) int {
	app := e.newApp()
	app.Setup()
	defer e.close()
	started := time.Now()
	err := app.RunContext(ctx, append([]string{app.Name}, reorderArgs(app, args)...))
	e.awaitRollback(ctx, err, started)
	e.endLiveLine()
	return e.reportError(cmp.Or(err, e.writeErr))
}

// allCommands returns the top-level commands in the order in which the help lists them.
func allCommands() []func(*env) *cli.Command {
	return slices.Concat(
		underHeading("Inspect",
			statusCommand, whyCommand, explainCommand, eventsCommand, validateCommand, simulateCommand, timingCommand),
		underHeading("Operate",
			switchoverCommand, deployCommand, syncCommand, groupCommand, resourceCommand, nodeCommand, maintenanceCommand,
			rollingCommand, balancerCommand),
		underHeading("Configure",
			protectCommand, configCommand, notifyCommand, backupCommand, restoreCommand),
		underHeading("Administer",
			clusterCommand, initCommand, joinCommand, witnessCommand, tokenCommand, userCommand, consoleCommand, bundleCommand, versionCommand,
			completionCommand, helpCommand),
		[]func(*env) *cli.Command{shortcut(applyCommand), shortcut(checkCommand), completeCommand, manCommand},
	)
}

// underHeading makes the help list the commands under a heading.
func underHeading(heading string, commands ...func(*env) *cli.Command) (all []func(*env) *cli.Command) {
	for _, command := range commands {
		all = append(all, func(e *env) *cli.Command {
			c := command(e)
			c.Category = heading
			return c
		})
	}
	return all
}

// shortcut makes a subcommand also available at the top level, where the help does not list it.
func shortcut(command func(*env) *cli.Command) func(*env) *cli.Command {
	return func(e *env) *cli.Command {
		c := command(e)
		c.Hidden = true
		return c
	}
}

// newApp builds the command tree.
func (e *env) newApp() *cli.App {
	app := &cli.App{
		Name:           "hactl",
		Usage:          "Inspect and control a had failover cluster",
		HelpName:       "hactl",
		Description:    appDescription,
		UsageText:      appExamples,
		Writer:         e.Out,
		ErrWriter:      e.Err,
		HideVersion:    true,
		Suggest:        false,                        // handleUnknownCommand suggests at all levels.
		ExitErrHandler: func(*cli.Context, error) {}, // Only main may exit.
		Action:         handleUnknownCommand,
		Before:         func(c *cli.Context) error { return cmp.Or(rejectEmptyFlags(c, c.App.Flags), e.parseGlobalFlags(c)) },

		// A path may contain a comma. See readList for the options that take lists.
		DisableSliceFlagSeparator: true,

		Flags: []cli.Flag{
			&cli.StringFlag{Name: "config", Value: e.Config,
				Usage: "Read the socket path and the node certificates from `FILE`"},
			&cli.StringFlag{Name: "instance",
				Usage: "Connect to the local agent had@`NAME`, which is the witness of another cluster"},
			&cli.StringFlag{Name: "socket", Usage: "Connect to the local agent at `PATH` (default: the socket in had.toml)"},
			&cli.StringFlag{Name: "server", Usage: "Connect to the member at `HOST[:PORT]` over mutual TLS instead of the " +
				"local agent (environment: " + serverVariable + ")"},
			&cli.StringFlag{Name: "cert", Usage: "Log in to the server with the user certificate in `FILE` (environment: " +
				certVariable + ")"},
			&cli.StringFlag{Name: "output", Aliases: []string{"o"}, Value: "table",
				Usage: "Print the output in `FORMAT`: table, wide or json"},
			&cli.DurationFlag{Name: "timeout", Usage: "Maximum time for the whole command (default: 10s, or 2m with --wait)"},
			&cli.BoolFlag{Name: "no-color", Usage: "Turn off colors (environment: NO_COLOR)"},
		},
	}
	for _, command := range e.Commands {
		app.Commands = append(app.Commands, command(e))
	}
	addUsageChecks(app)
	cliutil.Prepare(app, handleFlagError)
	return app
}

// addUsageChecks installs the command line validation on all commands.
func addUsageChecks(app *cli.App) {
	cliutil.Walk(app, func(_ []string, c *cli.Command) {
		c.Before = func(ctx *cli.Context) error { return cmp.Or(rejectEmptyFlags(ctx, c.Flags), rejectRepeatedFlags(ctx)) }
		if c.Action == nil {
			c.Action = handleUnknownCommand
		}
	})
}

// handleFlagError turns an error of the flag parser into a usage error.
func handleFlagError(c *cli.Context, err error, _ bool) error {
	flags := c.App.Flags
	if c.Command != nil {
		flags = slices.Concat(c.Command.Flags, flags)
	}
	explained := cliutil.ExplainFlagError(err, flags)
	return usagef(cmp.Or(explained.Hint, helpHint(c)), "%s", explained.Message)
}

// handleUnknownCommand is the action for a missing or unknown command.
func handleUnknownCommand(c *cli.Context) error {
	commands := c.App.Commands
	if c.Command != nil && len(c.Command.Subcommands) > 0 {
		commands = c.Command.Subcommands
	}
	names := visibleCommandNames(commands)
	word := c.Args().First()
	if word == "" {
		if c.Command == nil || c.Command.Name == c.App.Name || c.Command.Name == "" {
			return cli.ShowAppHelp(c)
		}
		return usagef(helpHint(c), "%q needs a subcommand: %s", commandName(c), joinAlternatives(names))
	}
	hint := "use " + joinAlternatives(names)
	atTopLevel := c.Command == nil || len(c.Command.Subcommands) == 0 || c.Command.Name == c.App.Name
	if under := commandsWithSubcommand(c.App.Commands, word); atTopLevel && len(under) > 0 {
		hint = fmt.Sprintf("did you mean `%s`?", strings.Join(under, "` or `"))
	} else if near := text.ClosestMatch(word, names); near != "" {
		hint = fmt.Sprintf("did you mean %q?", near)
	}
	return usagef(hint, "unknown command %q", word)
}

// joinAlternatives formats two or more words as "a, b or c".
func joinAlternatives(words []string) string {
	if len(words) < 2 {
		return strings.Join(words, "")
	}
	return strings.Join(words[:len(words)-1], ", ") + " or " + words[len(words)-1]
}

// visibleCommandNames returns the names of the commands that are not hidden.
func visibleCommandNames(commands []*cli.Command) (names []string) {
	for _, c := range commands {
		if !c.Hidden {
			names = append(names, c.Name)
		}
	}
	return names
}

// commandsWithSubcommand returns the full command lines, such as "hactl node drain", whose subcommand is
// word.
func commandsWithSubcommand(commands []*cli.Command, word string) (out []string) {
	for _, c := range commands {
		for _, sub := range c.Subcommands {
			if sub.HasName(word) && !c.Hidden && !sub.Hidden {
				out = append(out, "hactl "+c.Name+" "+word)
			}
		}
	}
	return out
}

func helpHint(c *cli.Context) string {
	name := "hactl"
	if c.Command != nil && c.Command.HelpName != "" {
		name = c.Command.HelpName
	}
	return "see `" + name + " --help`"
}
