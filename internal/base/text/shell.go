package text

import (
	"fmt"
	"strings"
	"unicode/utf8"
)

const (
	plainInShell = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789/._-+=,@%"
	// plainInQuotes lacks what the display of a message would change or mistake: spaces, quotes, backticks, and the colons
	// of a timestamp.
	plainInQuotes = plainInShell + "#$&()*;<>?[]^{|}~"
)

// QuotePath returns an absolute Unix path as one word for a command that a message recommends. The word is printable ASCII
// without spaces and backticks, so it survives OneLine and line wrapping, and no shell executes a part of it.
//
// The result is empty if the path is not absolute, or if it is not known exactly because JSON has replaced invalid UTF-8.
func QuotePath(path string) string {
	switch {
	case !strings.HasPrefix(path, "/"), strings.ContainsRune(path, utf8.RuneError):
		return ""
	case strings.Trim(path, plainInShell) == "":
		return path
	case strings.Trim(path, plainInQuotes) == "":
		return "'" + path + "'"
	}

	// Shells disagree on where a hexadecimal escape ends, but an octal escape has at most three digits.
	var word strings.Builder
	for _, b := range []byte(path) {
		if strings.IndexByte(plainInShell, b) >= 0 {
			word.WriteByte(b)
		} else {
			fmt.Fprintf(&word, `\%03o`, b)
		}
	}
	return "$'" + word.String() + "'"
}

// QuotePaths applies QuotePath to each path, and joins the words. The result is empty if one of the words is.
func QuotePaths(paths []string) string {
	words := make([]string, len(paths))
	for i, path := range paths {
		if words[i] = QuotePath(path); words[i] == "" {
			return ""
		}
	}
	return strings.Join(words, " ")
}

// WithoutBackticks keeps a name that the service has chosen from looking like a recommended command.
func WithoutBackticks(name string) string { return strings.ReplaceAll(name, "`", "?") }
