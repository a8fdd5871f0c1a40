package java

import (
	"errors"
	"iter"
	"regexp"
	"strings"
	"unicode/utf8"

	"github.com/magiconair/properties"
)

var (
	lineEnds         = strings.NewReplacer("\r\n", "\n", "\r", "\n")
	leadingSeparator = regexp.MustCompile(`(?m)^([ \t\f]*)([=:])`)
)

// Properties returns the keys and values of a file such as catalina.properties in their order. Like Tomcat, it reads
// the file as java.util.Properties.load does: in ISO 8859-1, and the last value of a key counts. After an error, the
// sequence is empty. The error never quotes the file.
func Properties(content []byte) (iter.Seq2[string, string], error) {
	none := func(func(key, value string) bool) {}

	// The library continues a line only before a line feed, and leaks a goroutine at a line without a key. Such a line,
	// as in "=====", therefore becomes a key.
	text := leadingSeparator.ReplaceAllString(lineEnds.Replace(string(content)), `$1\$2`) + "\n"
	loader := properties.Loader{Encoding: properties.ISO_8859_1, DisableExpansion: true}
	all, err := loader.LoadBytes([]byte(text))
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
