package schema

import (
	"strconv"
	"strings"
)

// lineIndex records the line of each key, table and array element of a TOML text, because the decoder does
// not report them. Entries are identified by paths built with childPath and elementPath.
//
// The index is only meaningful for text that the decoder has accepted. On other text, building it still
// terminates.
type lineIndex struct {
	lineByPath  map[string]int // 1-based
	tableCounts map[string]int // number of headers seen so far, by the path of an array of tables
	arrayStarts map[string]int // the offset after the opening bracket, by the path of an array
	spans       []stringSpan   // all string values, in order

	entries int    // the number of keys and values so far
	excess  *Error // the limit at which the index ends, or nil
}

// In a path, each key and each array index is preceded by a separator. These bytes cannot occur unescaped in a TOML
// key, and an escaped one at worst gives an error the wrong line.
const (
	keySeparator   = "\x00"
	indexSeparator = "\x01"
)

// childPath returns the path of a key in the table at path.
func childPath(path, key string) string { return path + keySeparator + key }

// elementPath returns the path of the n-th element of the array at path.
func elementPath(path string, n int) string { return path + indexSeparator + strconv.Itoa(n) }

// LineOfKey returns the line of a key at the top of a TOML text, or 0.
func LineOfKey(text, key string) int { return indexLines(text).lineByPath[childPath("", key)] }

// line returns the line of path, or of the nearest enclosing table that has one.
func (l *lineIndex) line(path string) int {
	for {
		if n, ok := l.lineByPath[path]; ok {
			return n
		}
		i := strings.LastIndexAny(path, keySeparator+indexSeparator)
		if i < 0 {
			return 1
		}
		path = path[:i]
	}
}

// indexLines builds the index of a TOML text.
func indexLines(text string) *lineIndex {
	x := &lineIndex{lineByPath: map[string]int{}, tableCounts: map[string]int{}, arrayStarts: map[string]int{}}
	s := &lineScanner{text: text, line: 1, index: x}
	for _, mark := range []string{"\ufeff", "\xff\xfe", "\xfe\xff"} { // The decoder skips a byte order mark too.
		s.skipOptional(mark)
	}
	table := ""
	for {
		s.skipBlank("")
		if s.atEnd() {
			return x
		}
		if s.text[s.pos] == '[' {
			table = s.scanHeader()
			continue
		}
		s.scanKeyValue(table)
	}
}

// resolve appends the parts of a header or dotted key to path, and returns the result. An array of tables
// resolves to its latest element.
//
// It records line for each part that is mentioned for the first time. It also does so for the last part,
// which is being defined here, unless isPrefix says that parts is only the beginning of a longer key.
func (l *lineIndex) resolve(path string, parts []string, line int, isPrefix bool) string {
	for i, part := range parts {
		path = childPath(path, part)
		l.count(path, line)
		if l.excess != nil {
			break
		}
		_, seen := l.lineByPath[path]
		definedHere := i == len(parts)-1 && !isPrefix
		if !seen || definedHere {
			l.lineByPath[path] = line
		}
		if n := l.tableCounts[path]; n > 0 {
			path = elementPath(path, n-1)
		}
	}
	return path
}

// lineScanner walks through a TOML text and fills a lineIndex.
type lineScanner struct {
	text  string
	pos   int
	line  int
	index *lineIndex
}

func (s *lineScanner) atEnd() bool { return s.pos >= len(s.text) || s.index.excess != nil }

func (s *lineScanner) hasPrefix(prefix string) bool { return strings.HasPrefix(s.text[s.pos:], prefix) }

// advance skips one byte and counts line breaks.
func (s *lineScanner) advance() {
	if s.text[s.pos] == '\n' {
		s.line++
	}
	s.pos++
}

// skipBlank skips white space, line ends, comments and the given separators.
func (s *lineScanner) skipBlank(separators string) {
	for !s.atEnd() {
		switch c := s.text[s.pos]; {
		case c == '#':
			for !s.atEnd() && s.text[s.pos] != '\n' {
				s.pos++
			}
		case strings.IndexByte(" \t\r\n", c) >= 0, strings.IndexByte(separators, c) >= 0:
			s.advance()
		default:
			return
		}
	}
}

func (s *lineScanner) skipSpace() {
	for !s.atEnd() && (s.text[s.pos] == ' ' || s.text[s.pos] == '\t') {
		s.pos++
	}
}

// scanHeader reads [a.b] or [[a.b]] and returns the path of the table that it opens.
func (s *lineScanner) scanHeader() string {
	line := s.line
	array := s.hasPrefix("[[")
	s.pos++
	if array {
		s.pos++
	}
	parts := s.scanKey()
	for !s.atEnd() && s.text[s.pos] == ']' {
		s.pos++
	}
	if !array || len(parts) == 0 {
		return s.index.resolve("", parts, line, false)
	}
	last := len(parts) - 1
	path := childPath(s.index.resolve("", parts[:last], line, true), parts[last])
	if _, ok := s.index.lineByPath[path]; !ok {
		s.index.lineByPath[path] = line
	}
	n := s.index.tableCounts[path]
	s.index.tableCounts[path] = n + 1
	path = elementPath(path, n)
	s.index.count(path, line)
	s.index.lineByPath[path] = line
	return path
}

// scanKeyValue reads one "key = value" of the table.
func (s *lineScanner) scanKeyValue(table string) {
	line, before := s.line, s.pos
	path := s.index.resolve(table, s.scanKey(), line, false)
	s.skipSpace()
	s.skipOptional("=")
	s.skipSpace()
	s.scanValue(path)
	if s.pos == before { // The text is not valid TOML. Make progress anyway.
		s.advance()
	}
}

// scanKey reads a dotted key and returns its parts.
func (s *lineScanner) scanKey() []string {
	var parts []string
	for {
		s.skipSpace()
		if s.atEnd() {
			return parts
		}
		start := s.pos
		switch s.text[s.pos] {
		case '"', '\'':
			s.skipString()
			part, err := unquote(s.text[start:s.pos])
			if err != nil {
				part = s.text[start:s.pos]
			}
			parts = append(parts, part)
		default:
			for !s.atEnd() && strings.IndexByte(" \t\r\n.=[]{},#\"'", s.text[s.pos]) < 0 {
				s.pos++
			}
			parts = append(parts, s.text[start:s.pos])
		}
		s.skipSpace()
		if s.atEnd() || s.text[s.pos] != '.' || len(parts) > maxDepth {
			return parts
		}
		s.pos++
	}
}

// skipString skips a basic or literal string, which may be multiline.
func (s *lineScanner) skipString() {
	quote := s.text[s.pos : s.pos+1]
	triple := strings.Repeat(quote, 3)
	if s.hasPrefix(triple) {
		s.pos += 3
		s.skipPast(triple, quote == `"`)
		for s.hasPrefix(quote) { // Quotes may precede the closing three. After a backslash, the decoder accepts more than two.
			s.pos++
		}
		return
	}
	s.pos++
	s.skipPast(quote, quote == `"`)
}

// skipPast skips everything up to and including end. If escapes is true, a backslash escapes the next byte.
func (s *lineScanner) skipPast(end string, escapes bool) {
	for !s.atEnd() {
		if s.hasPrefix(end) {
			s.pos += len(end)
			return
		}
		if escapes && s.text[s.pos] == '\\' && s.pos+1 < len(s.text) {
			s.advance()
		}
		s.advance()
	}
}

// scanValue skips one value and records the lines of its elements.
func (s *lineScanner) scanValue(path string) {
	if s.atEnd() {
		return
	}
	switch s.text[s.pos] {
	case '"', '\'':
		from := s.pos
		s.skipString()
		s.index.spans = append(s.index.spans, stringSpan{path: path, from: from, to: s.pos})
	case '[':
		s.scanArray(path)
	case '{':
		s.scanInlineTable(path)
	default:
		for !s.atEnd() && strings.IndexByte(",]}#\n", s.text[s.pos]) < 0 {
			s.pos++
		}
	}
}

// scanArray skips an array, including its brackets, and records the line of each element.
func (s *lineScanner) scanArray(path string) {
	s.pos++
	s.index.arrayStarts[path] = s.pos
	s.skipBlank(",")
	for n := 0; !s.atEnd() && !s.hasPrefix("]"); n++ {
		before := s.pos
		s.index.lineByPath[elementPath(path, n)] = s.line
		s.index.count(elementPath(path, n), s.line)
		s.scanValue(elementPath(path, n))
		if s.pos == before { // The text is not valid TOML. Make progress anyway.
			s.advance()
		}
		s.skipBlank(",")
	}
	s.skipOptional("]")
}

// scanInlineTable skips an inline table, including its braces, and records the line of each key.
func (s *lineScanner) scanInlineTable(path string) {
	s.pos++
	s.skipBlank(",")
	for !s.atEnd() && !s.hasPrefix("}") {
		s.scanKeyValue(path)
		s.skipBlank(",")
	}
	s.skipOptional("}")
}

// skipOptional skips token if it comes next.
func (s *lineScanner) skipOptional(token string) {
	if s.hasPrefix(token) {
		s.pos += len(token)
	}
}
