package confgen

import (
	"fmt"
	"strings"
	"time"

	"hacluster/internal/base/text"
	"hacluster/internal/base/timefmt"
)

// configWriter builds a configuration file in which a comment explains each directive.
type configWriter struct {
	strings.Builder
	commentStart    string // Precedes the first line of a comment.
	commentContinue string // Precedes each further line.
	commentEnd      string // Follows the last line.
	indent          string
	system          text.System // The system on which the file will be used.
}

// commentWidth is the column at which comments are wrapped.
const commentWidth = 100

// newHTTPDWriter returns a writer for httpd's syntax, in which comments need lines of their own.
func newHTTPDWriter(system text.System) *configWriter {
	return &configWriter{system: system, commentStart: "# ", commentContinue: "# "}
}

// newXMLWriter returns a writer for XML. Comments must not contain "--".
func newXMLWriter(system text.System) *configWriter {
	return &configWriter{system: system, commentStart: "<!-- ", commentContinue: "     ", commentEnd: " -->"}
}

// commentf writes a formatted comment. Durations are printed as in cluster.toml.
func (w *configWriter) commentf(format string, args ...any) {
	for i, a := range args {
		if d, ok := a.(time.Duration); ok {
			args[i] = timefmt.Setting(d)
		}
	}
	w.comment(fmt.Sprintf(format, args...))
}

// comment writes a wrapped comment. The verbatim lines follow unwrapped, so that users can copy them.
func (w *configWriter) comment(text string, verbatim ...string) {
	line := w.indent + w.commentStart
	for _, word := range strings.Fields(text) {
		if len(line)+len(word) > commentWidth {
			w.WriteString(strings.TrimRight(line, " ") + "\n")
			line = w.indent + w.commentContinue
		}
		line += word + " "
	}
	w.WriteString(strings.TrimRight(line, " "))
	for _, c := range verbatim {
		for line := range strings.SplitSeq(c, "\n") {
			w.WriteString("\n" + w.indent + w.commentContinue + "    " + line)
		}
	}
	w.WriteString(w.commentEnd + "\n")
}

// write writes lines without a comment.
func (w *configWriter) write(lines ...string) {
	for _, line := range lines {
		if line != "" {
			line = w.indent + line
		}
		w.WriteString(line + "\n")
	}
}

// directive writes text below a comment that is formatted from why and args.
func (w *configWriter) directive(text, why string, args ...any) {
	w.commentf(why, args...)
	w.write(text)
}

// section writes an opening line, an indented body and a closing line.
func (w *configWriter) section(first, last string, writeBody func()) {
	w.write(first)
	before := w.indent
	w.indent += "    "
	writeBody()
	w.indent = before
	w.write(last)
}
