package schema

import (
	"strconv"
	"strings"
)

// lineIndex stores the line of each key, table and array element of a TOML text, because the decoder does not report
// it. It is a scanner, not a parser, and is only used for text that the decoder has accepted. On any other text it
// ends, but may be wrong.
type lineIndex struct {
	lineByPath  map[string]int // path -> line from 1
	tableCounts map[string]int // path of an array of tables -> how many headers were seen
	spans       []stringSpan   // every string, in order
}

// childPath returns the path of a key inside the table at path. NUL cannot occur in a TOML key unescaped, and an escaped
// one only makes two faults share a line.
func childPath(path, key string) string { return path + "\x00" + key }

// elementPath returns the path of the n-th element of the array at path.
func elementPath(path string, n int) string { return path + "\x01" + strconv.Itoa(n) }

// line returns the line of the path, or of the nearest enclosing table that has one.
func (x *lineIndex) line(path string) int {
	for {
		if n, ok := x.lineByPath[path]; ok {
			return n
		}
		i := strings.LastIndexAny(path, "\x00\x01")
		if i < 0 {
			return 1
		}
		path = path[:i]
	}
}

// indexLines scans the whole text.
func indexLines(text string) *lineIndex {
	x := &lineIndex{lineByPath: map[string]int{}, tableCounts: map[string]int{}}
	s := &lineScanner{text: strings.TrimPrefix(text, "\ufeff"), line: 1, index: x}
	table := ""
	for {
		s.skipBlank("")
		if s.pos >= len(s.text) {
			return x
		}
		if s.text[s.pos] == '[' {
			table = s.scanHeader()
			continue
		}
		s.scanKeyValue(table)
	}
}

// resolve turns the parts of a header or dotted key into a path, and enters the newest element of arrays of tables.
// The line of a table is that of its first mention. The last part gets the present line when it is defined here and
// not only part of a longer path.
func (x *lineIndex) resolve(path string, parts []string, line int, isPrefix bool) string {
	for i, part := range parts {
		path = childPath(path, part)
		if _, ok := x.lineByPath[path]; !ok || i == len(parts)-1 && !isPrefix {
			x.lineByPath[path] = line
		}
		if n := x.tableCounts[path]; n > 0 {
			path = elementPath(path, n-1)
		}
	}
	return path
}

type lineScanner struct {
	text  string
	pos   int
	line  int
	index *lineIndex
}

func (s *lineScanner) hasPrefix(prefix string) bool { return strings.HasPrefix(s.text[s.pos:], prefix) }

// advance skips one byte and counts the line that it may end.
func (s *lineScanner) advance() {
	if s.text[s.pos] == '\n' {
		s.line++
	}
	s.pos++
}

// skipBlank skips white space, line ends, comments and the given separators.
func (s *lineScanner) skipBlank(separators string) {
	for s.pos < len(s.text) {
		switch c := s.text[s.pos]; {
		case c == '#':
			for s.pos < len(s.text) && s.text[s.pos] != '\n' {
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
	for s.pos < len(s.text) && (s.text[s.pos] == ' ' || s.text[s.pos] == '\t') {
		s.pos++
	}
}

// scanHeader reads [a.b] or [[a.b]] and returns the path of the table that it opens.
func (s *lineScanner) scanHeader() string {
	line, array := s.line, s.hasPrefix("[[")
	s.pos++
	if array {
		s.pos++
	}
	parts := s.scanKey()
	for s.pos < len(s.text) && s.text[s.pos] == ']' {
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
	s.index.lineByPath[path] = line
	return path
}

// scanKeyValue reads one "key = value" of the table.
func (s *lineScanner) scanKeyValue(table string) {
	line, before := s.line, s.pos
	path := s.index.resolve(table, s.scanKey(), line, false)
	s.skipSpace()
	if s.pos < len(s.text) && s.text[s.pos] == '=' {
		s.pos++
	}
	s.skipSpace()
	s.scanValue(path)
	if s.pos == before { // not TOML: always move on
		s.advance()
	}
}

// scanKey reads a dotted key and returns its parts.
func (s *lineScanner) scanKey() []string {
	var parts []string
	for {
		s.skipSpace()
		if s.pos >= len(s.text) {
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
			for s.pos < len(s.text) && strings.IndexByte(" \t\r\n.=[]{},#\"'", s.text[s.pos]) < 0 {
				s.pos++
			}
			parts = append(parts, s.text[start:s.pos])
		}
		s.skipSpace()
		if s.pos >= len(s.text) || s.text[s.pos] != '.' {
			return parts
		}
		s.pos++
	}
}

// skipString skips a string of any of the four kinds.
func (s *lineScanner) skipString() {
	quote := s.text[s.pos : s.pos+1]
	triple := strings.Repeat(quote, 3)
	if s.hasPrefix(triple) {
		s.pos += 3
		s.skipPast(triple, quote == `"`)
		for i := 0; i < 2 && s.hasPrefix(quote); i++ { // up to two quotes may precede the closing three
			s.pos++
		}
		return
	}
	s.pos++
	s.skipPast(quote, quote == `"`)
}

// skipPast skips everything up to and including the end mark.
func (s *lineScanner) skipPast(end string, escapes bool) {
	for s.pos < len(s.text) {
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
	if s.pos >= len(s.text) {
		return
	}
	switch s.text[s.pos] {
	case '"', '\'':
		from := s.pos
		s.skipString()
		s.index.spans = append(s.index.spans, stringSpan{path, from, s.pos})
	case '[':
		s.pos++
		for n := 0; ; n++ {
			s.skipBlank(",")
			if s.closed(']') {
				return
			}
			before := s.pos
			s.index.lineByPath[elementPath(path, n)] = s.line
			s.scanValue(elementPath(path, n))
			if s.pos == before {
				s.advance()
			}
		}
	case '{':
		s.pos++
		for {
			s.skipBlank(",")
			if s.closed('}') {
				return
			}
			s.scanKeyValue(path)
		}
	default:
		for s.pos < len(s.text) && strings.IndexByte(",]}#\n", s.text[s.pos]) < 0 {
			s.pos++
		}
	}
}

// closed skips the closing bracket, or reports that the text has ended.
func (s *lineScanner) closed(bracket byte) bool {
	if s.pos >= len(s.text) {
		return true
	}
	if s.text[s.pos] == bracket {
		s.pos++
		return true
	}
	return false
}
