package main

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/cliutil"
)

// withArg returns an action that requires exactly one argument. what names the argument in error messages.
func withArg(what string, run func(c *cli.Context, arg string) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		arg, err := oneArg(c, what)
		if err != nil {
			return err
		}
		return run(c, arg)
	}
}

// withOptionalArg returns an action that accepts one argument or none. Without an argument, run receives "". An empty
// argument is an error, because it usually comes from an unset shell variable.
func withOptionalArg(what string, run func(c *cli.Context, arg string) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		if !c.Args().Present() {
			return run(c, "")
		}
		if c.Args().First() == "" {
			return usagef(helpHint(c), "the %s argument is empty", what)
		}
		return withArg(what, run)(c)
	}
}

// withoutArgs returns an action that rejects arguments.
func withoutArgs(run cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if err := noArgs(c); err != nil {
			return err
		}
		return run(c)
	}
}

// oneArg returns the command's only argument, or a usage error.
func oneArg(c *cli.Context, what string) (string, error) {
	switch c.Args().Len() {
	case 0:
		return "", missingArgError(c, what)
	case 1:
		return c.Args().First(), nil
	}
	return "", extraArgsError(c, what)
}

func missingArgError(c *cli.Context, what string) error {
	return usagef(helpHint(c), "%q needs an argument: the %s", commandName(c), what)
}

func extraArgsError(c *cli.Context, what string) error {
	return usagef(helpHint(c), "unexpected argument %q: %q accepts only one %s", c.Args().Get(1), commandName(c), what)
}

// noArgs returns a usage error if the command has arguments.
func noArgs(c *cli.Context) error {
	if c.Args().Present() {
		return usagef(helpHint(c), "unexpected argument %q: %q accepts no arguments", c.Args().First(), commandName(c))
	}
	return nil
}

// commandName returns the name of the running command with its parents, such as "node drain".
func commandName(c *cli.Context) string {
	return strings.TrimPrefix(c.Command.HelpName, c.App.Name+" ")
}

// nodeFlag returns the flag that limits a command to one node.
func nodeFlag(usage string) cli.Flag { return &cli.StringFlag{Name: "node", Usage: usage} }

// rejectEmptyFlags rejects empty flag values, which usually come from an unset shell variable. Treating such
// a flag as omitted could widen the request to all nodes, select another cluster, or run a scheduled action
// immediately.
func rejectEmptyFlags(c *cli.Context, flags []cli.Flag) error {
	for _, f := range flags {
		f, ok := f.(*cli.StringFlag)
		if !ok || !c.IsSet(f.Name) {
			continue
		}
		mayBeEmpty := slices.Contains([]string{"reason", "pre", "post"}, f.Name)
		if c.String(f.Name) == "" && !mayBeEmpty {
			return usagef("give the option a value, or omit the option", "--%s is empty", f.Name)
		}
	}
	return nil
}

// rejectRepeatedFlags rejects a single-value flag that is given twice. The parser would silently drop n1 from
// `--node n1 --node n2`.
func rejectRepeatedFlags(c *cli.Context) error {
	seen := map[cli.Flag]bool{}
	args := c.Lineage()[1].Args().Tail() // reorderArgs has put the flags first.
	for i := 0; i < len(args) && strings.HasPrefix(args[i], "-") && args[i] != "--"; i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		f := cliutil.FindFlag(c.Command.Flags, name)
		if !takesValue(f) {
			continue
		}
		if _, many := f.(*cli.StringSliceFlag); seen[f] && !many {
			return usagef("the option accepts only one value; "+helpHint(c), "%s is given twice", cliutil.FlagWithDashes(name))
		}
		seen[f] = true
		if !hasValue {
			i++
		}
	}
	return nil
}

// readList returns the values of a repeatable flag, each of which may also be a list with commas.
func readList(c *cli.Context, flag string) (values []string) {
	for _, list := range c.StringSlice(flag) {
		for value := range strings.SplitSeq(list, ",") {
			values = append(values, strings.TrimSpace(value))
		}
	}
	return values
}

// parseNameList splits a list at commas and spaces, and returns the sorted, distinct names.
func parseNameList(list string) []string {
	return slices.Compact(
		slices.Sorted(slices.Values(strings.FieldsFunc(list, func(r rune) bool { return r == ',' || r == ' ' }))))
}
