package schema

import (
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"
)

// A ListEditor changes a list of strings in the text of a valid TOML file, and keeps the layout and the comments. It does not
// handle every unusual layout, such as an inline table, so the caller must parse the result. The text must have no byte order mark.
type ListEditor struct {
	Tables string // The name of a top-level array of tables, each of which has a name.
	Index  int    // The index of the table in that array.
	Key    string // The key of the list in the table.
}

func (e ListEditor) pathOf(key string) string {
	return childPath(elementPath(childPath("", e.Tables), e.Index), key)
}

// Append adds a value to the end of the list. A missing key is inserted below the name of the table.
func (e ListEditor) Append(text, value string) string {
	return e.appendTo(text, e.pathOf(e.Key), e.pathOf("name"), value)
}

// AppendInChild is like Append for the list in table n of an array of tables within the table. If there is no such table,
// it adds one.
func (e ListEditor) AppendInChild(text, children string, n int, value string) string {
	index, child := indexLines(text), elementPath(e.pathOf(children), n)
	if _, exists := index.lineByPath[child]; exists {
		return e.appendTo(text, childPath(child, e.Key), child, value)
	}

	// The new table goes before the next table of the top-level array, and before the comments that introduce it.
	lines := strings.SplitAfter(text, "\n")
	at := len(lines)
	if next, exists := index.lineByPath[elementPath(childPath("", e.Tables), e.Index+1)]; exists {
		for at = next - 1; at > 0 && commentOrBlank.MatchString(lines[at-1]); {
			at--
		}
	}
	table := "\n[[" + e.Tables + "." + children + "]]\n" + e.Key + " = [" + Quote(value) + "]\n"
	if strings.Contains(text, "\r\n") {
		table = strings.ReplaceAll(table, "\n", "\r\n")
	}
	return strings.Join(slices.Insert(lines, at, table), "")
}

var commentOrBlank = regexp.MustCompile(`^\s*(#|$)`)

// Quote returns a TOML string.
func Quote(value string) string {
	quoted, _ := toml.Marshal(strings.ToValidUTF8(value, "\ufffd")) // Each string can be encoded.
	return string(quoted)
}

// appendTo adds a value to the list at a path. A missing key is inserted below the line of the path anchor.
func (e ListEditor) appendTo(text, list, anchor, value string) string {
	index, quoted := indexLines(text), Quote(value)
	if at, exists := index.arrayStarts[list]; exists {
		separator := ""
		for _, span := range index.spans {
			if strings.HasPrefix(span.path, list+indexSeparator) {
				at, separator = span.to, ", "
			}
		}
		return text[:at] + separator + quoted + text[at:]
	}

	lines := strings.SplitAfter(text, "\n")
	anchorLine := &lines[index.line(anchor)-1]
	indent := strings.TrimSuffix(*anchorLine, strings.TrimLeft(*anchorLine, " \t"))
	lineEnd := strings.TrimPrefix(*anchorLine, strings.TrimRight(*anchorLine, "\r\n"))
	if lineEnd == "" {
		*anchorLine += "\n"
	}
	*anchorLine += indent + e.Key + " = [" + quoted + "]" + lineEnd
	return strings.Join(lines, "")
}

var leadingComma = regexp.MustCompile(`^\s*, ?`)

// Remove deletes the element with index n from the list.
func (e ListEditor) Remove(text string, n int) string {
	for _, span := range indexLines(text).spans {
		if span.path != elementPath(e.pathOf(e.Key), n) {
			continue
		}
		before, after := text[:span.from], text[span.to:]
		if comma := leadingComma.FindString(after); comma != "" {
			return before + after[len(comma):]
		}
		return strings.TrimSuffix(before, ", ") + after
	}
	return text
}
