// Command had is the agent of the failover cluster: it runs on every node as a service. See docs/ and `had help`.
package main

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/cliutil"
	"hacluster/internal/config"
	"hacluster/internal/identity"
	"hacluster/internal/pki"
	"hacluster/internal/text"
	"hacluster/raft"
)

// linked is set by the linker: -ldflags "-X main.linked=v1.2.3".
var linked string

var version = cliutil.Version(linked)

// Exit codes; the numbers follow sysexits(3).
const (
	exitOK           = 0
	exitFailed       = 1
	exitUsage        = 64
	exitStoreFailure = 74 // of an agent whose store cannot be written: the supervisor waits before it starts the agent again
	exitConfig       = 78 // the unit does not restart after this code: only an administrator can fix it
)

func main() { os.Exit(run(os.Args[1:], os.Stdout, errorOutput())) }

func run(args []string, stdout, stderr io.Writer) int {
	isUsageError := false
	onUsageError := func(_ *cli.Context, err error, _ bool) error {
		isUsageError = true
		return err
	}
	app := &cli.App{
		Name:                 "had",
		Usage:                "agent of the failover cluster; hactl controls it",
		Version:              version,
		HideVersion:          true,
		Writer:               stdout,
		ErrWriter:            stderr,
		EnableBashCompletion: true,
		ExitErrHandler:       func(*cli.Context, error) {},
		OnUsageError:         onUsageError,
		Action: func(c *cli.Context) error {
			if !c.Args().Present() {
				return cli.ShowAppHelp(c)
			}
			return onUsageError(c, fmt.Errorf("command %q is unknown", c.Args().First()), false)
		},
		Commands: append(systemCommands(),
			(&runCommand{}).command(), (&checkVerb{}).command(), (&installCommand{}).command(), (&uninstallCommand{}).command(),
			(&releaseCommand{}).command(), selftestCommand(), executeCommand(),
			&cli.Command{Name: "version", Usage: "print the version", Action: func(c *cli.Context) error {
				fmt.Fprintln(c.App.Writer, "had", version)
				return nil
			}},
			&cli.Command{Name: "__man", Hidden: true, Action: func(c *cli.Context) error { // for packages
				fmt.Fprint(c.App.Writer, cliutil.ManPage(c.App, version, cliutil.Note{Title: "see also",
					Text: "hactl(8), systemd.service(5), /usr/share/doc/had/docs/operations.md"}))
				return nil
			}},
		),
	}
	for _, c := range app.Commands {
		c.OnUsageError = onUsageError
	}
	if len(args) == 1 && args[0] == "--version" { // the library's own flag has another text
		args = []string{"version"}
	}
	err := app.Run(append([]string{"had"}, args...))
	if isUsageError {
		fmt.Fprintf(stderr, "had: %v\n  what to do: see had help\n", err)
		return exitUsage
	}
	return reportError(err, stderr)
}

// reportError writes the reason for which a command ended, and returns its exit code.
func reportError(err error, stderr io.Writer) int {
	var child silentExit
	switch {
	case err == nil:
		return exitOK
	case errors.As(err, &child):
		return int(child) // the agent has printed the reason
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
	if errors.Is(err, identity.ErrVersion1) {
		return "\n  " + strings.Join(identity.MigrationSteps(), "\n  ")
	}
	if untrusted, ok := errors.AsType[*pki.UntrustedError](err); ok {
		return "\n  what to do: " + untrusted.Remedy()
	}
	return ""
}

// silentExit is the exit code of an agent that will not be restarted.
type silentExit int

func (e silentExit) Error() string { return fmt.Sprintf("the agent ended with code %d", int(e)) }

// exitError is the error of a parent whose agent exited with a code.
func exitError(code int, err error) error {
	if err == nil && code != exitOK {
		return silentExit(code)
	}
	return err
}

// configError is a fault of the configuration or of this installation that no restart fixes. It leads to exitConfig.
type configError struct{ error }

func (e configError) Unwrap() error { return e.error }

// isTransientOpenError reports that a file is there and cannot be opened: on Windows another program may have it for itself. A restart
// helps.
func isTransientOpenError(err error) bool {
	var p *fs.PathError
	return errors.As(err, &p) && p.Op == "open" && !errors.Is(err, fs.ErrNotExist) && !errors.Is(err, fs.ErrPermission)
}

// loadNodeForInstall reads the had.toml of a node that is to be installed.
func loadNodeForInstall(file string) (config.Node, error) {
	n, err := loadNode(file)
	unread := (*fs.PathError)(nil)
	if errors.Is(err, fs.ErrNotExist) {
		err = fmt.Errorf("%w\n  what to do: run hactl init or hactl join first, they write it", err)
	} else if errors.As(err, &unread) { // on Windows also "sharing violation"
		err = fmt.Errorf("%w\n  what to do: be %s, and close what else has this file open", err, text.AdminAccount)
	}
	return n, err
}

func configFlag(dst *string) cli.Flag {
	return &cli.StringFlag{Name: "config", Aliases: []string{"c"}, Value: config.NodeFile(), Usage: "this node's `FILE`",
		Destination: dst}
}
