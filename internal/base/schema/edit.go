package schema

import (
	"regexp"
	"strconv"
	"strings"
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
	index, list, quoted := indexLines(text), e.pathOf(e.Key), strconv.Quote(value)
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
	nameLine := &lines[index.line(e.pathOf("name"))-1]
	indent := strings.TrimSuffix(*nameLine, strings.TrimLeft(*nameLine, " \t"))
	lineEnd := strings.TrimPrefix(*nameLine, strings.TrimRight(*nameLine, "\r\n"))
	if lineEnd == "" {
		*nameLine += "\n"
	}
	*nameLine += indent + e.Key + " = [" + quoted + "]" + lineEnd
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
