package httpdconf

import (
	"fmt"
	"strings"
	"time"

	"hacluster/internal/timefmt"
)

// configWriter is a file of configuration in which a comment above each line gives its reason.
type configWriter struct {
	strings.Builder
	commentStart, commentContinue, commentEnd string // of a comment: before its first line, before each further one, after its last
	indent                                    string
}

// commentWidth is how wide a comment gets.
const commentWidth = 100

// newHTTPDWriter has comments from # to the end of the line, which are lines of their own.
func newHTTPDWriter() *configWriter { return &configWriter{commentStart: "# ", commentContinue: "# "} }

// newXMLWriter has comments of several lines, in which "--" is forbidden.
func newXMLWriter() *configWriter {
	return &configWriter{commentStart: "<!-- ", commentContinue: "     ", commentEnd: " -->"}
}

// commentf writes a comment.
func (p *configWriter) commentf(format string, args ...any) {
	for i, a := range args {
		if d, ok := a.(time.Duration); ok {
			args[i] = timefmt.Setting(d)
		}
	}
	p.comment(fmt.Sprintf(format, args...))
}

// comment writes a comment that ends with lines for somebody who copies them: these are not wrapped.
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

// directive writes a line below its reason.
func (p *configWriter) directive(text, why string, args ...any) {
	p.commentf(why, args...)
	p.write(text)
}

// section writes what is inside of a section.
func (p *configWriter) section(first, last string, writeBody func()) {
	p.write(first)
	before := p.indent
	p.indent += "    "
	writeBody()
	p.indent = before
	p.write(last)
}
