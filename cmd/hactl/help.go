package main

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"unicode/utf8"

	"github.com/urfave/cli/v2"

	"hacluster/internal/cliutil"
)

const exitCodes = `  0    done; status: healthy
  1    refused or failed; status: degraded; validate: warnings
  2    no quorum; status: a group is down, or no quorum; validate: faults
  64   the command line is wrong
  69   no agent answers
  124  --timeout has passed; what was started may still finish
`

const examples = `  hactl status
  hactl group move web --to n2 --wait
  hactl apply cluster.toml --dry-run
  hactl events --follow
`

// appHelp is the footer of the top-level help.
const appHelp = `
Global options may stand anywhere on the line; each command has --help.

Exit codes:
` + exitCodes + "\nExamples:\n" + examples

// manCommand returns the hidden `hactl __man`, which prints the man page for packaging.
func manCommand(e *env) *cli.Command {
	return &cli.Command{Name: "__man", Hidden: true, Action: func(*cli.Context) error {
		e.printf("%s", cliutil.ManPage(e.newApp(), version, cliutil.Note{Title: "exit status", Text: exitCodes},
			cliutil.Note{Title: "examples", Text: examples},
			cliutil.Note{Title: "see also", Text: "had(8), /usr/share/doc/had/docs/cli.md"}))
		return nil
	}}
}

// setHelp replaces the library's help texts with ones that are wrapped to fit a terminal.
func setHelp(app *cli.App) {
	var b strings.Builder
	fmt.Fprintf(&b, "hactl - %s\n\nUsage: hactl COMMAND [options] [arguments]\n", app.Usage)
	for _, heading := range []string{"Inspect", "Operate", "Configure", "Administer"} {
		var rows [][2]string
		for _, c := range app.Commands {
			if c.Category == heading {
				rows = append(rows, [2]string{c.Name, c.Usage})
			}
		}
		writeHelpRows(&b, heading, rows)
	}
	writeHelpFlags(&b, "Global options", app.Flags)
	app.CustomAppHelpTemplate = escapeTemplate(b.String() + appHelp)
	var each func(prefix string, cs []*cli.Command)
	each = func(prefix string, cs []*cli.Command) {
		for _, c := range cs {
			name := prefix + " " + c.Name
			c.CustomHelpTemplate = escapeTemplate(commandHelp(name, c))
			each(name, c.Subcommands)
		}
	}
	each("hactl", app.Commands)
}

// helpCmd implements `hactl help [COMMAND...]`.
type helpCmd struct {
	env   *env
	App   *cli.App
	Words []string
}

func helpCommand(e *env) *cli.Command {
	return &cli.Command{Name: "help", Aliases: []string{"h"},
		Usage: "what hactl can do, or one of its commands", ArgsUsage: "[COMMAND...]",
		Action: func(c *cli.Context) error {
			return (&helpCmd{env: e, App: e.newApp(), Words: c.Args().Slice()}).run(c.Context)
		}}
}

func (cmd *helpCmd) run(context.Context) error {
	text, commands := cmd.App.CustomAppHelpTemplate, cmd.App.Commands
	for _, w := range cmd.Words {
		c := findCommand(commands, w)
		if c == nil {
			return usagef(cmp.Or(renamedCommands[w], "see `hactl help`"), "there is no command %q", w)
		}
		text, commands = c.CustomHelpTemplate, c.Subcommands
	}
	cmd.env.printf("%s", strings.ReplaceAll(text, `{{"{{"}}`, "{{"))
	return nil
}

// escapeTemplate escapes a text for the template engine.
func escapeTemplate(s string) string { return strings.ReplaceAll(s, "{{", `{{"{{"}}`) }

func commandHelp(name string, c *cli.Command) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s\n\nUsage: %s", wrap(name+" - "+c.Usage, 0, 2), name)
	if len(c.Subcommands) > 0 {
		b.WriteString(" COMMAND")
	}
	if len(c.Flags) > 0 {
		b.WriteString(" [options]")
	}
	if c.ArgsUsage != "" {
		b.WriteString(" " + c.ArgsUsage)
	}
	b.WriteString("\n")
	if c.Description != "" {
		b.WriteString("\n" + c.Description + "\n")
	}
	writeHelpCommands(&b, c.Subcommands)
	writeHelpFlags(&b, "Options", c.Flags)
	if len(c.Subcommands) == 0 {
		b.WriteString("\nGlobal options and exit codes: hactl help\n")
	}
	return b.String()
}

func writeHelpCommands(b *strings.Builder, cs []*cli.Command) {
	var rows [][2]string
	for _, c := range cs {
		if !c.Hidden {
			rows = append(rows, [2]string{c.Name, c.Usage})
		}
	}
	writeHelpRows(b, "Commands", rows)
}

func writeHelpFlags(b *strings.Builder, title string, flags []cli.Flag) {
	var rows [][2]string
	for _, f := range flags {
		label, usage := cliutil.DescribeFlag(f)
		rows = append(rows, [2]string{label, usage})
	}
	writeHelpRows(b, title, rows)
}

func writeHelpRows(b *strings.Builder, title string, rows [][2]string) {
	if len(rows) == 0 {
		return
	}
	fmt.Fprintf(b, "\n%s:\n", title)
	col := 0
	for _, r := range rows {
		col = max(col, utf8.RuneCountInString(r[0]))
	}
	for _, r := range rows {
		fmt.Fprintf(b, "  %s%s  %s\n", r[0], strings.Repeat(" ", col-utf8.RuneCountInString(r[0])), wrap(r[1], col+4, col+4))
	}
}
