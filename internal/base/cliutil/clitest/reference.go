package clitest

import (
	"fmt"
	"regexp"
	"strings"

	"github.com/urfave/cli/v2"

	"hacluster/internal/base/cliutil"
	"hacluster/test/report"
)

// CommandReference returns the help of all visible commands as Markdown, preceded by an index.
func CommandReference(app *cli.App) string {
	var b strings.Builder
	b.WriteString("\n| Command | Purpose |\n|---|---|\n")
	for _, c := range app.VisibleCommands() {
		fmt.Fprintf(&b, "| [`%s`](#%s-%[1]s) | %[3]s |\n", c.Name, app.Name, report.Escape(c.Usage))
	}
	cliutil.Walk(app, func(path []string, c *cli.Command) {
		if c.Hidden || app.Command(path[0]).Hidden {
			return
		}
		name := app.Name + " " + strings.Join(path, " ")
		fmt.Fprintf(&b, "\n#%s %s\n\n%s.\n", strings.Repeat("#", len(path)), name, report.Escape(c.Usage))
		fmt.Fprintf(&b, "\n```text\n%s\n```\n", usageLine(name, c))
		if len(c.Aliases) > 0 {
			fmt.Fprintf(&b, "\nAlias: `%s`\n", strings.Join(c.Aliases, "`, `"))
		}
		b.WriteString(formatDescription(c.Description))
		b.WriteString(OptionTable(c.VisibleFlags()))
		fmt.Fprintf(&b, "\nExamples:\n\n```sh\n%s\n```\n", c.UsageText)
	})
	return b.String() + "\n"
}

// OptionTable returns a Markdown table of flags that starts with an empty line, or "" if there are no flags.
func OptionTable(flags []cli.Flag) string {
	if len(flags) == 0 {
		return ""
	}
	table := "\n| Option | Description |\n|---|---|\n"
	for _, f := range flags {
		label, usage := cliutil.DescribeFlag(f)
		table += fmt.Sprintf("| `%s` | %s |\n", label, formatText(usage))
	}
	return table
}

func usageLine(name string, c *cli.Command) string {
	hasFlags, hasSubcommands := len(c.VisibleFlags()) > 0, len(c.Subcommands) > 0
	switch {
	case hasSubcommands && hasFlags:
		name += " [COMMAND] [options]"
	case hasSubcommands:
		name += " COMMAND"
	case hasFlags:
		name += " [options]"
	}
	return strings.TrimSpace(name + " " + c.ArgsUsage)
}

// descriptionBlock matches a run of indented lines, or else one paragraph.
var descriptionBlock = regexp.MustCompile(`(?m)(^  .*\n)+|^.+\n`)

func formatDescription(description string) (out string) {
	for _, block := range descriptionBlock.FindAllString(description+"\n", -1) {
		warning, isWarning := strings.CutPrefix(block, "Warning: ")
		switch {
		case strings.HasPrefix(block, "  "):
			out += "\n```text" + strings.ReplaceAll("\n"+block, "\n  ", "\n") + "```\n"
		case isWarning:
			out += "\n> [!WARNING]\n"
			for line := range strings.Lines(report.WrapParagraph(formatText(warning))) {
				out += "> " + line
			}
		default:
			out += "\n" + report.WrapParagraph(formatText(block))
		}
	}
	return out
}

// codeInText matches a code span, or else a word that should be one: an option, a TOML table or a placeholder.
var codeInText = regexp.MustCompile("`[^`]*`" + `|\B--[a-z][a-z-]*|\[\[?[a-z.]+\]\]?|\{[a-z]+\}`)

func formatText(text string) string {
	return report.Escape(codeInText.ReplaceAllStringFunc(text, func(code string) string {
		return "`" + strings.Trim(code, "`") + "`"
	}))
}
