// Package cliutil provides what the had and hactl command lines share: the version string, the layout of the help
// and man pages, and the handling of flags.
//
// The UsageText of a command holds its examples, one command line per line. The usage line is generated. In a
// Description, each line is a paragraph, and lines that are indented by two spaces are shown as they are.
package cliutil

import (
	"cmp"
	"flag"
	"io"
	"slices"
	"strings"

	"github.com/urfave/cli/v2"
)

// helpTemplate is the layout of all help pages. Its data is a *cli.App or a *cli.Command.
const helpTemplate = `{{wrap .Usage 0}}

Usage:
  {{.HelpName}}{{if .VisibleCommands}} {{subcommand .}}{{end}}{{if .VisibleFlags}} [options]{{end}}
{{- with .ArgsUsage}} {{.}}{{end}}
{{- with .Description}}

{{wrap . 0}}
{{- end}}
{{- range sections .}}

{{.Title}}:
{{- $column := .Column}}
{{- range .Rows}}
  {{if lt (len .Name) $column}}{{printf "%-*s" $column .Name}}{{else}}{{.Name}}
  {{indent $column ""}}{{end}} {{wrap .Text (offset "   " $column)}}
{{- end}}
{{- end}}
{{- with .UsageText}}

Examples:
{{indent 2 .}}
{{- end}}
`

const (
	helpWidth     = 80
	maxNameColumn = 25 // A longer name gets a line of its own.
)

// The library takes these settings only from global variables.
func init() {
	cli.AppHelpTemplate, cli.CommandHelpTemplate, cli.SubcommandHelpTemplate = helpTemplate, helpTemplate, helpTemplate
	cli.MarkdownDocTemplate = manTemplate
	cli.HelpFlag = sharedBoolFlag{&cli.BoolFlag{Name: "help", Aliases: []string{"h"}, Hidden: true}}
	cli.HelpPrinter = func(w io.Writer, template string, data any) {
		cli.HelpPrinterCustom(w, template, data, map[string]any{
			"wrapAt":     func() int { return helpWidth },
			"sections":   helpSections,
			"subcommand": subcommandPlaceholder,
		})
	}
}

// sharedBoolFlag is a flag that commands can use concurrently, as they do in tests. cli.BoolFlag writes to itself
// whenever a command line is parsed.
type sharedBoolFlag struct{ *cli.BoolFlag }

// Apply implements cli.Flag.
func (f sharedBoolFlag) Apply(set *flag.FlagSet) error {
	private := *f.BoolFlag
	return private.Apply(set)
}

// Prepare makes the duration flags of all commands accept days, and lets onUsageError handle their flag errors.
func Prepare(app *cli.App, onUsageError cli.OnUsageErrorFunc) {
	app.OnUsageError = onUsageError
	app.Flags = append(app.Flags, cli.HelpFlag) // The library omits it if the app has its own help command.
	acceptDays(app.Flags)
	Walk(app, func(_ []string, c *cli.Command) {
		c.OnUsageError = onUsageError
		c.HideHelpCommand = true
		acceptDays(c.Flags)
	})
}

func acceptDays(flags []cli.Flag) {
	for i, f := range flags {
		if duration, ok := f.(*cli.DurationFlag); ok {
			flags[i] = DurationFlag{duration}
		}
	}
}

// Walk calls visit for each command, parents first. path holds the names of the command and its parents.
func Walk(app *cli.App, visit func(path []string, c *cli.Command)) {
	var walk func(parents []string, commands []*cli.Command)
	walk = func(parents []string, commands []*cli.Command) {
		for _, c := range commands {
			path := append(slices.Clone(parents), c.Name)
			visit(path, c)
			walk(path, c.Subcommands)
		}
	}
	walk(nil, app.Commands)
}

// subcommandPlaceholder returns the word for the subcommand in a usage line. A command with flags of its own also
// works without a subcommand.
func subcommandPlaceholder(page any) string {
	if c, ok := page.(*cli.Command); ok && len(c.VisibleFlags()) > 0 {
		return "[COMMAND]"
	}
	return "COMMAND"
}

// helpPage is implemented by *cli.App and *cli.Command.
type helpPage interface {
	VisibleCommands() []*cli.Command
	VisibleFlags() []cli.Flag
}

// helpSection is a list of commands or options under a heading.
type helpSection struct {
	Title  string
	Column int // The width of the names.
	Rows   []helpRow
}

type helpRow struct{ Name, Text string }

// helpSections returns the commands by category, followed by the options. The categories keep the order of their
// first commands, whereas the library would sort them by name.
func helpSections(page helpPage) (sections []helpSection) {
	add := func(title, name, text string, column int) {
		i := slices.IndexFunc(sections, func(s helpSection) bool { return s.Title == title })
		if i < 0 {
			i, sections = len(sections), append(sections, helpSection{Title: title})
		}
		sections[i].Rows = append(sections[i].Rows, helpRow{name, text})
		sections[i].Column = max(sections[i].Column, column)
	}
	column := 0
	for _, c := range page.VisibleCommands() {
		column = max(column, len(c.Name)+1)
	}
	for _, c := range page.VisibleCommands() {
		add(cmp.Or(c.Category, "Commands"), c.Name, usageWithAliases(c), column)
	}
	for _, f := range page.VisibleFlags() {
		label, usage := DescribeFlag(f)
		add("Options", label, usage, min(len(label)+1, maxNameColumn))
	}
	return sections
}

func usageWithAliases(c *cli.Command) string {
	if len(c.Aliases) == 0 {
		return c.Usage
	}
	return c.Usage + " (alias: " + strings.Join(c.Aliases, ", ") + ")"
}
