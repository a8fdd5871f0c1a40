package schema

import (
	"fmt"
	"strings"

	"github.com/BurntSushi/toml"

	"hacluster/internal/base/textfile"
)

const (
	// maxFileSize limits a configuration file, in bytes, because the file is replicated through Raft and received
	// from peers.
	maxFileSize = 1 << 20

	// The decoder copies the whole path of each key, once for each level, so a small file could take gigabytes.
	maxDepth     = 16
	maxPathBytes = 512
	maxEntries   = 50_000
)

// ReadFile returns the text of a configuration file. It stops reading at the limit for the size.
func ReadFile(file string) ([]byte, error) { return textfile.ReadFile(file, maxFileSize) }

// decode returns the values and the lines of a TOML text. It checks the limits before it calls the decoder.
func decode(file, text string) (map[string]any, *lineIndex, error) {
	if len(text) > maxFileSize {
		return nil, nil, joinErrors([]Error{{File: file, Reason: fmt.Sprintf("the file is too large: %d bytes", len(text)),
			Hint: fmt.Sprintf("the limit is %d bytes", maxFileSize)}})
	}
	lines := indexLines(text)
	if lines.excess != nil {
		lines.excess.File = file
		return nil, nil, joinErrors([]Error{*lines.excess})
	}

	values := map[string]any{}
	if _, err := toml.Decode(text, &values); err != nil {
		return nil, nil, joinErrors([]Error{syntaxError(file, err)})
	}
	return values, lines, nil
}

// count notes a key or an element of an array, and sets l.excess if that entry is past a limit.
func (l *lineIndex) count(path string, line int) {
	exceed := func(reason string, limit int, unit string) {
		l.excess = &Error{Line: line, Reason: reason, Hint: fmt.Sprintf("the limit is %d %s", limit, unit)}
	}
	l.entries++
	switch {
	case l.excess != nil:
	case strings.Count(path, keySeparator)+strings.Count(path, indexSeparator) > maxDepth:
		exceed("the keys or arrays are nested too deeply", maxDepth, "levels")
	case len(path) > maxPathBytes:
		exceed("the key is too long", maxPathBytes, "bytes, including the names of its tables")
	case l.entries > maxEntries:
		exceed("the file has too many keys and values", maxEntries, "in total")
	}
}
