package main

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/cliutil"
)

// commandLine holds the words of a command line, grouped by their role.
type commandLine struct {
	globals []string // The global flags and their values.
	path    []string // The command and its subcommand.
	local   []string // The command's flags and their values.
	rest    []string // The positional arguments.
	leaf    bool     // No further subcommand can follow.
	help    bool     // --help or -h was given.
}

// reorderArgs reorders a command line so that flags may appear anywhere, as in `hactl group move web --to n2
// -o json`. Package cli stops parsing flags at the first positional argument, so global flags are moved
// before the command, and the command's flags before its arguments. Everything after "--" is positional.
// Unknown flags are passed to the command, which rejects them.
func reorderArgs(app *cli.App, args []string) []string {
	var l commandLine
	var flags []cli.Flag
	commands := app.Commands
	for i := 0; i < len(args); i++ {
		a := args[i]
		if a == "--" {
			l.rest = append(l.rest, args[i+1:]...)
			break
		}
		if len(a) < 2 || a[0] != '-' {
			if sub := findCommand(commands, a); sub != nil && !l.leaf {
				l.path = append(l.path, a)
				commands, flags = sub.Subcommands, sub.Flags
				l.leaf = len(commands) == 0
			} else if len(l.path) == 0 && !slices.Contains(args, "--help") && !slices.Contains(args, "-h") {
				// Report the unknown command rather than one of its flags.
				return slices.Concat(l.globals, l.local, args[i:])
			} else {
				l.leaf = true
				l.rest = append(l.rest, a)
			}
			continue
		}
		name, _, hasValue := strings.Cut(strings.TrimLeft(a, "-"), "=")
		f := cliutil.FindFlag(flags, name)
		if f == nil && len(l.path) > 0 && !l.leaf { // The flag is between a command and its subcommand.
			f = cliutil.FindFlag(flagsOfNextCommand(commands, args[i+1:]), name)
		}
		if f == nil && (a == "--help" || a == "-h") {
			l.help = true
			break
		}
		isGlobal := false
		if f == nil && name != "help" && name != "h" {
			f = cliutil.FindFlag(app.Flags, name)
			isGlobal = f != nil
		}
		words := []string{a}
		if takesValue(f) && !hasValue {
			i++
			if i == len(args) {
				// Keep the flag last, so that the parser reports its missing value.
				if isGlobal {
					return append(l.globals, a)
				}
				return slices.Concat(l.globals, l.path, l.local, words)
			}
			words = append(words, args[i])
		}
		if isGlobal {
			l.globals = append(l.globals, words...)
		} else {
			l.local = append(l.local, words...)
		}
	}
	return l.ordered()
}

// ordered returns the words in the order that the parser requires.
func (l commandLine) ordered() []string {
	switch {
	case l.help && len(l.path) == 0:
		return slices.Concat(l.globals, []string{"help"}, l.rest)
	case l.help: // Ignore the rest of the line, which may be incomplete.
		return slices.Concat(l.globals, l.path, []string{"--help"})
	case len(l.path) == 0 && len(l.rest) == 0 && slices.Equal(l.local, []string{"--version"}):
		l.local = []string{"version"}
	}
	out := slices.Concat(l.globals, l.path, l.local)
	if len(l.rest) > 0 {
		dashes := slices.ContainsFunc(l.rest, func(s string) bool { return strings.HasPrefix(s, "-") })
		if len(l.path) > 0 && l.leaf && dashes {
			out = append(out, "--")
		}
		out = append(out, l.rest...)
	}
	return out
}

func findCommand(commands []*cli.Command, name string) *cli.Command {
	for _, c := range commands {
		if c.HasName(name) {
			return c
		}
	}
	return nil
}

// flagsOfNextCommand returns the flags of the first command that args names.
func flagsOfNextCommand(commands []*cli.Command, args []string) []cli.Flag {
	for _, a := range args {
		if c := findCommand(commands, a); c != nil {
			return c.Flags
		}
	}
	return nil
}

func takesValue(f cli.Flag) bool {
	v, ok := f.(cli.DocGenerationFlag)
	return ok && v.TakesValue()
}
