package schema

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"
)

// Error is one error in a configuration file.
type Error struct {
	File   string
	Line   int    // 1-based; 0 if the error has no line
	Key    string // dotted and without indices, such as group.resource.unit; empty for syntax errors
	Reason string
	Hint   string // how to fix the error; may be empty. Error capitalizes its first letter.
}

// Error formats the error on one line as "file:line: key: reason. Hint".
func (e Error) Error() string {
	var b strings.Builder
	b.WriteString(e.File)
	if e.Line > 0 {
		b.WriteString(":" + strconv.Itoa(e.Line))
	}
	for _, part := range []string{e.Key, e.Reason} {
		if part != "" {
			b.WriteString(": " + part)
		}
	}
	if e.Hint != "" {
		first, size := utf8.DecodeRuneInString(e.Hint)
		b.WriteString(". " + string(unicode.ToUpper(first)) + e.Hint[size:])
	}
	return EscapeControls(b.String())
}

// EscapeControls escapes characters that would break a message into lines or control the terminal.
func EscapeControls(s string) string {
	if !strings.ContainsFunc(s, unicode.IsControl) {
		return s
	}
	var b strings.Builder
	for _, r := range s {
		if unicode.IsControl(r) {
			q := strconv.QuoteRune(r)
			b.WriteString(q[1 : len(q)-1])
			continue
		}
		b.WriteRune(r)
	}
	return b.String()
}

// Errors returns the individual errors that err joins, ordered by line. It returns nil for errors that do not
// come from this package, such as a failure to read the file.
func Errors(err error) []Error {
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		var all []Error
		for _, e := range joined.Unwrap() {
			all = append(all, Errors(e)...)
		}
		return all
	}
	if f, ok := errors.AsType[Error](err); ok {
		return []Error{f}
	}
	return nil
}

// joinErrors sorts the errors by line, removes adjacent duplicates and joins the rest. It returns nil if
// there are none.
func joinErrors(all []Error) error {
	all = slices.SortedStableFunc(slices.Values(all), func(a, b Error) int { return cmp.Compare(a.Line, b.Line) })
	var errs []error
	for _, f := range slices.Compact(all) {
		errs = append(errs, f)
	}
	return errors.Join(errs...)
}

// FormatValue formats a decoded TOML value for a message. Long strings are shortened.
func FormatValue(v any) string {
	switch v := v.(type) {
	case string:
		if utf8.RuneCountInString(v) > 60 {
			v = string([]rune(v)[:57]) + "..."
		}
		return strconv.Quote(v)
	case time.Time:
		return "a date"
	case map[string]any:
		return "a table"
	case []any, []map[string]any:
		return "an array"
	default:
		return fmt.Sprint(v)
	}
}

// Strings converts the values of an enum to plain strings.
func Strings[S ~string](words []S) []string {
	all := make([]string, len(words))
	for i, w := range words {
		all[i] = string(w)
	}
	return all
}

// FormatChoices joins words as "a, b or c".
func FormatChoices[S ~string](words []S) string {
	all := Strings(words)
	if len(all) < 2 {
		return strings.Join(all, "")
	}
	return strings.Join(all[:len(all)-1], ", ") + " or " + all[len(all)-1]
}
