// Command had is the agent of the failover cluster. It runs as a service on every node. See docs/ and `had
// help`.
package main

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/cliutil"
	"hacluster/internal/base/fsutil"
	"hacluster/internal/config"
	"hacluster/internal/peer/identity"
	"hacluster/raft"
)

// linkerVersion is set by the linker: -ldflags "-X main.linkerVersion=v1.2.3".
var linkerVersion string

var version = cliutil.Version(linkerVersion)

// Exit codes; the numbers follow sysexits(3).
const (
	exitOK           = 0
	exitFailed       = 1
	exitUsage        = 64
	exitStoreFailure = 74 // The Raft store is not writable. The supervisor delays the restart.
	exitConfig       = 78 // An administrator must fix the problem, so the service is not restarted.
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, errorOutput())) }

// run executes a command line and returns the exit code.
func run(args []string, stdout, stderr io.Writer) int {
	if len(args) == 1 && args[0] == "--version" { // The library's own flag prints a different format.
		args = []string{"version"}
	}
	err := newApp(stdout, stderr).Run(append([]string{"had"}, args...))
	if usage, ok := errors.AsType[usageError](err); ok {
		fmt.Fprintf(stderr, "had: %s\n  what to do: %s\n", usage.message, cmp.Or(usage.hint, "see `had help`"))
		return exitUsage
	}
	return reportError(err, stderr)
}

// usageError is a mistake in the command line.
type usageError struct{ message, hint string }

func (e usageError) Error() string { return e.message }

// newApp builds the command tree.
func newApp(stdout, stderr io.Writer) *cli.App {
	app := &cli.App{
		Name:     "had",
		HelpName: "had",
		Usage:    "Run the agent of a failover cluster on this node",
		Description: "The agent runs as a service on every node. To inspect and control the cluster, use hactl. " +
			`For help on a command, run "had COMMAND --help".`,
		UsageText:            "had install --now\nhad check",
		Version:              version,
		HideVersion:          true,
		Writer:               stdout,
		ErrWriter:            stderr,
		EnableBashCompletion: true,
		ExitErrHandler:       func(*cli.Context, error) {},
		Action: func(c *cli.Context) error {
			if !c.Args().Present() {
				return cli.ShowAppHelp(c)
			}
			return unknownCommandError(c.Args().First())
		},
		Commands: commands(),
	}
	cliutil.Prepare(app, func(c *cli.Context, err error, _ bool) error {
		explained := cliutil.ExplainFlagError(err, c.Command.Flags)
		return usageError{explained.Message, explained.Hint}
	})
	return app
}

func unknownCommandError(name string) error {
	return usageError{message: fmt.Sprintf("unknown command %q", name)}
}

// helpCommand replaces the library's help command, so that an unknown command is a usage error.
func helpCommand() *cli.Command {
	return &cli.Command{Name: "help", Usage: "Show the help for a command", ArgsUsage: "[COMMAND]",
		UsageText: "had help install",
		Action: func(c *cli.Context) error {
			name := c.Args().First()
			switch {
			case name == "":
				return cli.ShowAppHelp(c)
			case c.App.Command(name) == nil:
				return unknownCommandError(name)
			}
			return cli.ShowCommandHelp(c.Lineage()[1], name)
		}}
}

// commands returns the subcommands in the order of the help text.
func commands() []*cli.Command {
	return append(systemCommands(),
		(&runCommand{}).command(),
		checkCommand(),
		(&installCommand{}).command(),
		(&uninstallCommand{}).command(),
		(&releaseCommand{}).command(),
		selftestCommand(),
		executeCommand(),
		&cli.Command{Name: "version", Usage: "Show the version",
			UsageText: "had version",
			Action: func(c *cli.Context) error {
				fmt.Fprintln(c.App.Writer, "had", version)
				return nil
			}},
		helpCommand(),
		&cli.Command{Name: "__man", Hidden: true, Action: func(c *cli.Context) error { // used to build packages
			page, err := cliutil.ManPage(c.App, version, "hactl(8), systemd.service(5), /usr/share/doc/had/docs/index.md")
			fmt.Fprint(c.App.Writer, page)
			return err
		}},
	)
}

// reportError prints the error of a command, if any, and returns the exit code for it.
func reportError(err error, stderr io.Writer) int {
	var code silentExit
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &code):
		return int(code)
	}
	fmt.Fprintf(stderr, "had: %v%s\n", err, instructions(err))
	switch {
	case errors.As(err, &configError{}):
		return exitConfig
	case errors.Is(err, raft.ErrStorage):
		return exitStoreFailure
	}
	return exitFailed
}

// instructions returns the lines to print after an error, or "" if the error has none.
func instructions(err error) string {
	if errors.Is(err, identity.ErrOtherFormat) {
		return "\n  " + strings.Join(identity.OtherFormatSteps(), "\n  ")
	}
	if untrusted, ok := errors.AsType[*fsutil.UntrustedError](err); ok {
		return "\n  what to do: " + untrusted.Remedy()
	}
	return ""
}

// silentExit is an exit code whose reason has already been printed, usually by the agent process.
type silentExit int

func (e silentExit) Error() string { return fmt.Sprintf("the agent exited with code %d", int(e)) }

// exitError converts the supervisor's result to an error that makes this process exit with the agent's code.
func exitError(code int, err error) error {
	if err == nil && code != exitOK {
		return silentExit(code)
	}
	return err
}

// configError marks a problem with the configuration or installation that a restart cannot fix. It results in
// exitConfig.
type configError struct{ error }

func (e configError) Unwrap() error { return e.error }

func configFlag(dst *string) cli.Flag {
	return &cli.StringFlag{Name: "config", Aliases: []string{"c"}, Value: config.NodeFile(),
		Usage:       "Read the node settings from `FILE`",
		Destination: dst}
}
