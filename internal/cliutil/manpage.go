// Package cliutil provides what the had and hactl command lines share: the version string, flag descriptions
// and man pages.
package cliutil

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/urfave/cli/v2"
)

// DescribeFlag returns a label such as "--node, -n NODE" and the flag's usage text with its default value.
func DescribeFlag(f cli.Flag) (label, usage string) {
	doc, ok := f.(cli.DocGenerationFlag)
	if !ok {
		return f.Names()[0], ""
	}
	usage, placeholder := doc.GetUsage(), ""
	if before, rest, ok := strings.Cut(usage, "`"); ok {
		p, after, _ := strings.Cut(rest, "`")
		usage, placeholder = before+p+after, p
	}
	def := ""
	switch t := f.(type) {
	case *cli.StringFlag:
		def = t.Value
		placeholder = cmp.Or(placeholder, strings.ToUpper(t.Name))
	case *cli.DurationFlag:
		if t.Value != 0 {
			def = strings.Replace(strings.Replace(t.Value.String(), "m0s", "m", 1), "h0m", "h", 1)
		}
		placeholder = cmp.Or(placeholder, "TIME")
	case *cli.IntFlag:
		def = fmt.Sprint(t.Value)
		placeholder = cmp.Or(placeholder, "N")
	}
	if def != "" && !strings.Contains(usage, "(default") {
		usage += " (default: " + def + ")"
	}
	var names []string
	for _, n := range f.Names() {
		names = append(names, FlagWithDashes(n))
	}
	label = strings.Join(names, ", ")
	if doc.TakesValue() {
		label += " " + placeholder
	}
	return label, usage
}

// FlagWithDashes returns a flag name as it is typed, such as -n or --node.
func FlagWithDashes(name string) string {
	if len(name) == 1 {
		return "-" + name
	}
	return "--" + name
}

// ManPage returns a section 8 man page in roff format. Each note becomes a preformatted section.
func ManPage(app *cli.App, version string, notes ...Note) string {
	p := &page{}
	p.writeLine(".TH %s 8 \"\" \"had %s\" \"failover cluster\"", strings.ToUpper(app.Name), escape(version))
	p.writeLine(".SH NAME\n%s \\- %s", app.Name, escape(app.Usage))
	p.writeLine(".SH SYNOPSIS\n.B %s\nCOMMAND [options] [arguments]", app.Name)
	if len(app.Flags) > 0 {
		p.writeLine(".SH GLOBAL OPTIONS")
		p.writeFlags(app.Flags)
	}
	p.writeLine(".SH COMMANDS")
	p.writeCommands(app.Name, app.Commands)
	for _, n := range notes {
		p.writeLine(".SH %s\n.nf\n%s\n.fi", strings.ToUpper(n.Title), escapeLines(n.Text))
	}
	return p.String()
}

// Note is a section of a man page.
type Note struct{ Title, Text string }

type page struct{ strings.Builder }

func (p *page) writeLine(format string, args ...any) { fmt.Fprintf(p, format+"\n", args...) }

func (p *page) writeCommands(prefix string, all []*cli.Command) {
	for _, c := range all {
		name := prefix + " " + c.Name
		switch {
		case c.Hidden:
		case len(c.Subcommands) > 0:
			p.writeCommands(name, c.Subcommands)
		default:
			p.writeLine(".SS %s", escape(strings.TrimSpace(name+" "+c.ArgsUsage)))
			p.writeLine("%s.", escapeLines(c.Usage))
			if c.Description != "" {
				p.writeLine(".PP\n%s", escapeLines(c.Description))
			}
			p.writeFlags(c.Flags)
		}
	}
}

func (p *page) writeFlags(all []cli.Flag) {
	for _, f := range all {
		label, usage := DescribeFlag(f)
		p.writeLine(".TP\n.B %s\n%s", escape(label), escapeLines(usage))
	}
}

// escape protects characters that roff would interpret or replace. See groff_char(7).
func escape(s string) string {
	return strings.NewReplacer(`\`, `\e`, "-", `\-`, "'", `\(aq`, "`", `\(ga`, "^", `\(ha`, "~", `\(ti`).Replace(s)
}

// escapeLines escapes multi-line text, including leading dots, which roff would treat as requests.
func escapeLines(s string) string {
	lines := strings.Split(strings.Trim(s, "\n"), "\n")
	for i, l := range lines {
		lines[i] = escape(l)
		if strings.HasPrefix(l, ".") {
			lines[i] = `\&` + lines[i]
		}
	}
	return strings.Join(lines, "\n")
}
