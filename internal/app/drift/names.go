package drift

import (
	"strings"
	"unicode/utf8"
)

// A file name on Linux can have any bytes, but JSON replaces those that are not UTF-8, such as the umlauts of Latin-1. A member
// would then not recognize its own file in the inventory of another member, or in its history.

// escapeMark precedes the character whose number is such a byte. No file name contains it.
const escapeMark = "\x00"

// escapeName returns a name in a form that JSON preserves. A name in UTF-8 stays as it is.
func escapeName(name string) string {
	if utf8.ValidString(name) {
		return name
	}
	var escaped strings.Builder
	for name != "" {
		r, size := utf8.DecodeRuneInString(name)
		if r == utf8.RuneError && size == 1 {
			escaped.WriteString(escapeMark)
			r = rune(name[0])
		}
		escaped.WriteRune(r)
		name = name[size:]
	}
	return escaped.String()
}

// unescapeName is the inverse of escapeName.
func unescapeName(escaped string) string {
	name, rest, hasMore := strings.Cut(escaped, escapeMark)
	if !hasMore {
		return name
	}
	unescaped := []byte(name)
	for part := range strings.SplitSeq(rest, escapeMark) {
		r, size := utf8.DecodeRuneInString(part)
		unescaped = append(append(unescaped, byte(r)), part[size:]...)
	}
	return string(unescaped)
}

// IsUTF8 reports whether the name of the file is valid UTF-8. A sync copies no other file.
func (id FileID) IsUTF8() bool { return !strings.Contains(id.Name, escapeMark) }
