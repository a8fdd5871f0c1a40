package cliutil

import (
	"regexp"
	"strings"

	"github.com/urfave/cli/v2"
)

// manTemplate is the Markdown that the library converts to a man page. Its data comes from ManPage.
const manTemplate = `% {{.App.Name}} {{.SectionNum}} "" "had {{.App.Version}}"

# NAME

{{.App.Name}} - {{.App.Usage}}

# SYNOPSIS

**{{.App.Name}}** COMMAND [options] [arguments]

# DESCRIPTION

{{.App.Description}}

# COMMANDS
{{range .App.Commands}}
### {{.Name}}

{{.Usage}}.

{{.Description}}
{{end}}
# SEE ALSO

{{.App.Metadata.seeAlso}}
`

// ManPage returns a section 8 man page in roff format. Unlike the library's default, it lists each command under its
// full name and includes the descriptions.
func ManPage(app *cli.App, version, seeAlso string) (string, error) {
	page := &cli.App{Name: app.Name, Usage: app.Usage, Version: version, Metadata: map[string]any{"seeAlso": seeAlso},
		Description: markdownDetails(app.Description, app.VisibleFlags(), app.UsageText)}
	Walk(app, func(path []string, c *cli.Command) {
		isGroup := len(c.Subcommands) > 0 && len(c.VisibleFlags()) == 0
		if isGroup || c.Hidden || app.Command(path[0]).Hidden {
			return
		}
		page.Commands = append(page.Commands, &cli.Command{
			Name:        strings.TrimSpace(app.Name + " " + strings.Join(path, " ") + " " + c.ArgsUsage),
			Usage:       usageWithAliases(c),
			Description: markdownDetails(c.Description, c.VisibleFlags(), c.UsageText)})
	})
	return page.ToMan()
}

var indentedLines = regexp.MustCompile(`(?m)(^  .*\n)+`)

// markdownDetails formats a description, the options and the examples as Markdown.
func markdownDetails(description string, flags []cli.Flag, examples string) string {
	out := indentedLines.ReplaceAllString(description+"\n", "\n```\n${0}```\n\n")
	for _, f := range flags {
		label, usage := DescribeFlag(f)
		out += "\n**" + label + "**\n: " + usage + "\n"
	}
	if examples != "" {
		out += "\nExamples:\n\n```\n" + examples + "\n```\n"
	}
	return out
}
