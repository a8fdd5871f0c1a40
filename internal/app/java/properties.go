package java

import (
	"iter"
	"strings"
)

// Properties iterates over the keys and values of a properties file such as catalina.properties. It follows
// java.util.Properties.load, but does not resolve escape sequences.
func Properties(text string) iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		var entry strings.Builder
		for line := range strings.Lines(text) {
			line = strings.TrimSpace(line)
			blankOrComment := line == "" || line[0] == '#' || line[0] == '!'
			if entry.Len() == 0 && blankOrComment {
				continue
			}
			line, continued := strings.CutSuffix(line, `\`)
			entry.WriteString(line)
			if continued {
				continue
			}
			if !yield(splitProperty(entry.String())) {
				return
			}
			entry.Reset()
		}
		if entry.Len() > 0 {
			yield(splitProperty(entry.String()))
		}
	}
}

// splitProperty splits an entry at the first "=", ":" or blank.
func splitProperty(entry string) (key, value string) {
	at := strings.IndexAny(entry, "=: \t")
	if at < 0 {
		return entry, ""
	}
	value = strings.TrimLeft(entry[at:], " \t")
	if value != "" && (value[0] == '=' || value[0] == ':') {
		value = strings.TrimLeft(value[1:], " \t")
	}
	return entry[:at], value
}
