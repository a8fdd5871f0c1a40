// This file reads the files of properties that Java programs have, such as catalina.properties.

package java

import (
	"iter"
	"strings"
)

// Properties returns each key with its value, in the order of the text, as java.util.Properties.load reads them. It does not
// resolve escapes.
func Properties(text string) iter.Seq2[string, string] {
	return func(yield func(key, value string) bool) {
		var entry strings.Builder
		for line := range strings.Lines(text) {
			line = strings.TrimSpace(line)
			if entry.Len() == 0 && (line == "" || line[0] == '#' || line[0] == '!') {
				continue
			}
			line, continued := strings.CutSuffix(line, `\`)
			if entry.WriteString(line); continued {
				continue
			}
			if !yield(split(entry.String())) {
				return
			}
			entry.Reset()
		}
		if entry.Len() > 0 {
			yield(split(entry.String()))
		}
	}
}

// split ends the key at the first "=", ":" or blank.
func split(entry string) (key, value string) {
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
