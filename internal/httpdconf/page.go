package httpdconf

import (
	"fmt"
	"strings"
	"time"

	"hacluster/internal/timefmt"
)

// page is a file of configuration in which a comment above each line gives its reason.
type page struct {
	strings.Builder
	open, next, end string // of a comment: before its first line, before each further one, after its last
	indent          string
}

// columns is how wide a comment gets.
const columns = 100

// httpd has comments from # to the end of the line, which are lines of their own.
func httpd() *page { return &page{open: "# ", next: "# "} }

// xml has comments of several lines, in which "--" is forbidden.
func xml() *page { return &page{open: "<!-- ", next: "     ", end: " -->"} }

// say writes a comment.
func (p *page) say(format string, args ...any) {
	for i, a := range args {
		if d, ok := a.(time.Duration); ok {
			args[i] = timefmt.Setting(d)
		}
	}
	p.comment(fmt.Sprintf(format, args...))
}

// comment writes a comment that ends with lines for somebody who copies them: these are not wrapped.
func (p *page) comment(text string, copied ...string) {
	line := p.indent + p.open
	for _, word := range strings.Fields(text) {
		if len(line)+len(word) > columns {
			p.WriteString(strings.TrimRight(line, " ") + "\n")
			line = p.indent + p.next
		}
		line += word + " "
	}
	p.WriteString(strings.TrimRight(line, " "))
	for _, c := range copied {
		p.WriteString("\n" + p.indent + p.next + "    " + c)
	}
	p.WriteString(p.end + "\n")
}

// write writes lines without a comment.
func (p *page) write(lines ...string) {
	for _, line := range lines {
		if line != "" {
			line = p.indent + line
		}
		p.WriteString(line + "\n")
	}
}

// line writes a line below its reason.
func (p *page) line(text, why string, args ...any) {
	p.say(why, args...)
	p.write(text)
}

// within writes what is inside of a section.
func (p *page) within(first, last string, inside func()) {
	p.write(first)
	before := p.indent
	p.indent += "    "
	inside()
	p.indent = before
	p.write(last)
}
