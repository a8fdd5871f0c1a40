package java

import (
	"errors"
	"iter"
	"strings"
	"unicode/utf8"

	"github.com/magiconair/properties"
)

var lineEnds = strings.NewReplacer("\r\n", "\n", "\r", "\n")

// joinLines puts each property on one line and removes the comments, because the library continues a line only within a
// value. It also leaks a goroutine at a line without a key. Such a line, as in "=====", therefore becomes a key.
func joinLines(content []byte) []byte {
	var joined []byte
	for line := range strings.SplitSeq(lineEnds.Replace(string(content)), "\n") {
		line = strings.TrimLeft(line, " \t\f")
		if startsProperty := len(joined) == 0 || joined[len(joined)-1] == '\n'; startsProperty && line != "" {
			switch line[0] {
			case '#', '!':
				continue
			case '=', ':':
				joined = append(joined, '\\')
			}
		}
		if backslashes := len(line) - len(strings.TrimRight(line, `\`)); backslashes%2 == 1 {
			joined = append(joined, line[:len(line)-1]...)
		} else {
			joined = append(joined, line+"\n"...)
		}
	}
	return append(joined, '\n')
}

// Properties returns the keys and values of a file such as catalina.properties in their order. Like Tomcat, it reads
// the file as java.util.Properties.load does: in ISO 8859-1, and the last value of a key counts. After an error, the
// sequence is empty. The error never quotes the file.
func Properties(content []byte) (iter.Seq2[string, string], error) {
	none := func(func(key, value string) bool) {}

	loader := properties.Loader{Encoding: properties.ISO_8859_1, DisableExpansion: true}
	all, err := loader.LoadBytes(joinLines(content))
	if err != nil {
		return none, errors.New(`the file has an invalid \u escape`)
	}

	// The library loses the characters that take two escapes, so different files would look equal.
	values := all.Map()
	for key, value := range values { // order-free: the error is the same
		if strings.ContainsRune(key+value, utf8.RuneError) {
			return none, errors.New(`the file has a \u escape that is not supported`)
		}
	}

	return func(yield func(key, value string) bool) {
		for _, key := range all.Keys() {
			if !yield(key, values[key]) {
				return
			}
		}
	}, nil
}
