package main

import (
	"slices"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/cliutil"
)

// withArg is the action of a verb with one argument, which what names.
func withArg(what string, run func(c *cli.Context, arg string) error) cli.ActionFunc {
	return func(c *cli.Context) error {
		arg, err := oneArg(c, what)
		if err != nil {
			return err
		}
		return run(c, arg)
	}
}

// withoutArgs is the action of a verb that takes none.
func withoutArgs(run cli.ActionFunc) cli.ActionFunc {
	return func(c *cli.Context) error {
		if err := noArgs(c); err != nil {
			return err
		}
		return run(c)
	}
}

// oneArg returns the single argument of a verb.
func oneArg(c *cli.Context, what string) (string, error) {
	switch c.Args().Len() {
	case 0:
		return "", usagef(helpHint(c), "%s: name the %s", c.Command.Name, what)
	case 1:
		return c.Args().First(), nil
	}
	return "", usagef(helpHint(c), "%s takes one %s, not also %q", c.Command.Name, what,
		strings.Join(c.Args().Tail(), " "))
}

// noArgs refuses arguments of a verb that takes none.
func noArgs(c *cli.Context) error {
	if c.Args().Present() {
		return usagef(helpHint(c), "%s takes no argument, not %q", c.Command.Name, strings.Join(c.Args().Slice(), " "))
	}
	return nil
}

// nodeFlag is the --node of a command. It hides the global one in both spellings: with the global -n the order would be
// for every node.
func nodeFlag(usage string) cli.Flag {
	return &cli.StringFlag{Name: "node", Aliases: []string{"n"}, Usage: usage}
}

// refuseEmpty finds a flag with the value of a variable that is not set. Left out, it means every node, the whole
// cluster, another cluster, or at once.
func refuseEmpty(c *cli.Context, flags []cli.Flag) error {
	for _, f := range flags {
		if f, ok := f.(*cli.StringFlag); ok && c.IsSet(f.Name) && c.String(f.Name) == "" &&
			!slices.Contains([]string{"reason", "pre", "post"}, f.Name) {
			return usagef("give it a value, or leave the flag out", "--%s is empty", f.Name)
		}
	}
	return nil
}

// refuseRepeated finds a flag of a command that has two values. The parser keeps the last one, so `--node n1 --node n2`
// would leave n1 out without a word.
func refuseRepeated(c *cli.Context) error {
	seen := map[cli.Flag]bool{}
	args := c.Lineage()[1].Args().Tail() // arrange has put the flags first
	for i := 0; i < len(args) && strings.HasPrefix(args[i], "-") && args[i] != "--"; i++ {
		name, _, hasValue := strings.Cut(strings.TrimLeft(args[i], "-"), "=")
		f := lookup(c.Command.Flags, name)
		if !takesValue(f) {
			continue
		}
		if _, many := f.(*cli.StringSliceFlag); seen[f] && !many {
			return usagef("it takes one value: "+helpHint(c), "%s is given twice", cliutil.FlagWithDashes(name))
		}
		if seen[f] = true; !hasValue {
			i++
		}
	}
	return nil
}
