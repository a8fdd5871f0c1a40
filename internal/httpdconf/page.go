package httpdconf

import (
	"fmt"
	"strings"
	"time"

	"hacluster/internal/timefmt"
)

// configWriter builds a configuration file in which a comment explains each directive.
type configWriter struct {
	strings.Builder
	commentStart, commentContinue, commentEnd string // of a comment: before its first line, before each further one, after its last
	indent                                    string
}

// commentWidth is the column at which comments are wrapped.
const commentWidth = 100

// newHTTPDWriter returns a writer for httpd's syntax, in which comments need lines of their own.
func newHTTPDWriter() *configWriter { return &configWriter{commentStart: "# ", commentContinue: "# "} }

// newXMLWriter returns a writer for XML. Comments must not contain "--".
func newXMLWriter() *configWriter {
	return &configWriter{commentStart: "<!-- ", commentContinue: "     ", commentEnd: " -->"}
}

// commentf writes a formatted comment. Durations are printed as in cluster.toml.
func (p *configWriter) commentf(format string, args ...any) {
	for i, a := range args {
		if d, ok := a.(time.Duration); ok {
			args[i] = timefmt.Setting(d)
		}
	}
	p.comment(fmt.Sprintf(format, args...))
}

// comment writes a wrapped comment. The verbatim lines follow unwrapped, so that users can copy them.
func (p *configWriter) comment(text string, verbatim ...string) {
	line := p.indent + p.commentStart
	for _, word := range strings.Fields(text) {
		if len(line)+len(word) > commentWidth {
			p.WriteString(strings.TrimRight(line, " ") + "\n")
			line = p.indent + p.commentContinue
		}
		line += word + " "
	}
	p.WriteString(strings.TrimRight(line, " "))
	for _, c := range verbatim {
		p.WriteString("\n" + p.indent + p.commentContinue + "    " + c)
	}
	p.WriteString(p.commentEnd + "\n")
}

// write writes lines without a comment.
func (p *configWriter) write(lines ...string) {
	for _, line := range lines {
		if line != "" {
			line = p.indent + line
		}
		p.WriteString(line + "\n")
	}
}

// directive writes text below a comment that is formatted from why and args.
func (p *configWriter) directive(text, why string, args ...any) {
	p.commentf(why, args...)
	p.write(text)
}

// section writes an opening line, an indented body and a closing line.
func (p *configWriter) section(first, last string, writeBody func()) {
	p.write(first)
	before := p.indent
	p.indent += "    "
	writeBody()
	p.indent = before
	p.write(last)
}
