// Package schema reads a TOML file with known keys, and reports all faults in it at once: with file, line, key,
// reason and advice.
package schema

import (
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"hacluster/internal/timefmt"

	"github.com/BurntSushi/toml"

	"hacluster/internal/text"
)

// maxFileSize bounds a configuration file, because it is sent through Raft and read from peers.
const maxFileSize = 1 << 20

// Schema describes one kind of file.
type Schema struct {
	Name  string              // of the file, for messages
	Root  string              // the top-level table
	Keys  map[string][]string // by table
	Order []string            // of the tables that are searched for a misplaced key
	Title map[string]string   // the name of each in a message
	Other *Schema             // another file to which the key may belong; only its top level is searched
	// Secret lists the keys with values that are not shown, with their tables: group.resource.env. Of a URL it is the
	// password.
	Secret []string
	// Private lists keys of which no part is shown, as the URL of a webhook: its path may be the secret.
	Private []string
}

// document is one file while it is read. It is decoded loosely, so that all its wrong values can be reported at once.
type document struct {
	file   string
	text   string // without a byte order mark
	lines  *lineIndex
	schema *Schema
	errs   []Error
}

// Open decodes the text and returns its top-level table. Only a syntax error hides the other faults. After everything
// has been read, Err of the top-level table has all faults.
func Open(file string, text []byte, schema *Schema) (*Table, error) {
	d := &document{file: file, schema: schema}
	if len(text) > maxFileSize {
		return nil, joinErrors([]Error{{File: file, Reason: fmt.Sprintf("the file has %d bytes", len(text)),
			Hint: fmt.Sprintf("the limit is %d", maxFileSize)}})
	}
	m := map[string]any{}
	if _, err := toml.Decode(string(text), &m); err != nil {
		return nil, joinErrors([]Error{syntaxError(file, err)})
	}
	d.text = strings.TrimPrefix(string(text), "\ufeff")
	d.lines = indexLines(d.text)
	return &Table{doc: d, kind: schema.Root, values: m}, nil
}

// EqualTables has the names of the tables of a top-level array that say the same in two texts, whatever their keys mean.
func EqualTables(key, one, other string) map[string]bool {
	tables := func(text string) (list []map[string]any) {
		var top map[string]toml.Primitive
		if meta, err := toml.Decode(text, &top); err != nil || meta.PrimitiveDecode(top[key], &list) != nil {
			return nil
		}
		return list
	}
	before, alike := map[string]map[string]any{}, map[string]bool{}
	for _, t := range tables(one) {
		before[fmt.Sprint(t["name"])] = t
	}
	for _, t := range tables(other) {
		if name := fmt.Sprint(t["name"]); reflect.DeepEqual(t, before[name]) {
			alike[name] = true
		}
	}
	return alike
}

func syntaxError(file string, err error) Error {
	f := Error{File: file, Line: 1, Reason: "not valid TOML: " + err.Error(),
		Hint: "the rest of the file is checked once this is right"}
	if p, ok := errors.AsType[toml.ParseError](err); ok {
		reason := p.Message
		if reason == "" { // the decoder leaves some messages incomplete
			reason = err.Error()
			if _, after, ok := strings.Cut(reason, "): "); ok {
				reason = after
			}
			reason = strings.TrimPrefix(reason, fmt.Sprintf("toml: line %d: ", p.Position.Line))
		}
		f.Line, f.Reason = max(1, p.Position.Line), "not valid TOML: "+strings.TrimSuffix(reason, ".")
		if strings.Contains(reason, "escape") || strings.Contains(reason, "hexadecimal digits after") {
			f.Hint = `write text with backslashes in single quotes, like 'C:\Program Files\app'`
		}
		if strings.Contains(reason, "UTF-") {
			f.Reason = "not valid TOML: it is not in UTF-8"
			f.Hint = "save it as UTF-8; `>` of PowerShell writes something else: run cmd /c \"hactl config show > cluster.toml\""
		}
	}
	return f
}

// Table is one table of the document with typed access to its keys. Every getter returns the default when the key is
// absent or wrong, and reports what is wrong.
type Table struct {
	doc    *document
	kind   string // selects the list of known keys
	path   string // in the line index
	key    string // dotted, for messages; empty at the root
	values map[string]any

	hasUnknownKey bool // Done has found an unknown key
}

// Err joins all faults of the file, including those of other tables.
func (t *Table) Err() error { return joinErrors(t.doc.errs) }

// ErrorCount returns the number of faults, by which a caller sees whether a value that it read was valid.
func (t *Table) ErrorCount() int { return len(t.doc.errs) }

// File returns the name of the file, as in messages.
func (t *Table) File() string { return t.doc.file }

// HasUnknownKey reports that Done has found an unknown key.
func (t *Table) HasUnknownKey() bool { return t.hasUnknownKey }

// Value returns the value of the key as the TOML decoder gives it; nil: there is none.
func (t *Table) Value(key string) any { return t.values[key] }

// Keys returns the existing keys, sorted.
func (t *Table) Keys() []string { return slices.Sorted(maps.Keys(t.values)) }

// IsEmptyArray reports that the key is an array without elements.
func (t *Table) IsEmptyArray(key string) bool {
	array, ok := t.values[key].([]any)
	return ok && len(array) == 0
}

// Has reports whether the key exists, whatever its value.
func (t *Table) Has(key string) bool { _, ok := t.values[key]; return ok }

// Line returns the line of the key, or of the table when the key is missing.
func (t *Table) Line(key string) int { return t.doc.lines.line(childPath(t.path, key)) }

// ElementLine returns the line of an element of an array, from 0.
func (t *Table) ElementLine(key string, i int) int {
	return t.doc.lines.line(elementPath(childPath(t.path, key), i))
}

func (t *Table) dottedKey(key string) string {
	if key == "" { // TOML allows it
		key = `""`
	}
	if t.key == "" {
		return key
	}
	return t.key + "." + key
}

// Errorf reports an error in a key. The hint gives advice.
func (t *Table) Errorf(key, hint, format string, args ...any) {
	t.ErrorfAt(t.Line(key), key, hint, format, args...)
}

// ErrorfAt is Fault for another line than that of the key, such as that of an element.
func (t *Table) ErrorfAt(line int, key, hint, format string, args ...any) {
	reason := fmt.Sprintf(format, args...)
	t.doc.errs = append(t.doc.errs, Error{File: t.doc.file, Line: line, Key: t.dottedKey(key),
		Reason: reason, Hint: hint})
}

// Str reads a string, which may be empty; see Required.
func (t *Table) Str(key, def string) string {
	v, ok := t.values[key]
	if !ok {
		return def
	}
	s, ok := v.(string)
	if !ok {
		t.Errorf(key, stringHint(v), "%s is not a string", FormatValue(v))
		return def
	}
	if strings.ContainsRune(s, 0) {
		t.Errorf(key, "remove it", "the string contains a NUL character")
		return def
	}
	return s
}

func stringHint(v any) string {
	switch v.(type) {
	case []any, []map[string]any, map[string]any:
		return "write one string in double quotes"
	default:
		return "put it in double quotes"
	}
}

// RequiredStr reads a string that must exist and not be empty.
func (t *Table) RequiredStr(key, hint string) (string, bool) {
	if !t.Has(key) {
		t.Errorf(key, hint, "is missing")
		return "", false
	}
	before := len(t.doc.errs)
	s := t.Str(key, "")
	if len(t.doc.errs) > before {
		return "", false
	}
	if s == "" {
		t.Errorf(key, hint, "is empty")
		return "", false
	}
	return s, true
}

// Enum reads one of a list of words.
func Enum[S ~string](t *Table, key string, def S, words []S) S {
	v, ok := t.values[key]
	if !ok {
		return def
	}
	s, _ := v.(string)
	if slices.Contains(words, S(s)) {
		return S(s)
	}
	all := Strings(words)
	if hint := text.DidYouMean(s, all); hint != "" {
		t.Errorf(key, hint, "%s is not one of %s", FormatValue(v), strings.Join(all, ", "))
	} else {
		t.Errorf(key, "use "+FormatChoices(words), "%s is not known here", FormatValue(v))
	}
	return def
}

// Bool reads true or false.
func (t *Table) Bool(key string, def bool) bool {
	v, ok := t.values[key]
	if !ok {
		return def
	}
	b, ok := v.(bool)
	if !ok {
		t.Errorf(key, "write true or false, without quotes", "%s is not a boolean", FormatValue(v))
		return def
	}
	return b
}

// Int reads a whole number between low and high.
func (t *Table) Int(key string, def, low, high int) int {
	v, ok := t.values[key]
	if !ok {
		return def
	}
	n, ok := v.(int64)
	if !ok {
		t.Errorf(key, "write it as digits, without quotes", "%s is not a whole number", FormatValue(v))
		return def
	}
	if n < int64(low) || n > int64(high) {
		t.Errorf(key, fmt.Sprintf("use %d to %d", low, high), "%d is out of range", n)
		return def
	}
	return int(n)
}

// Duration reads a string such as "5s" that must be at least low; low 0 allows zero, low 1ns asks for any positive one.
func (t *Table) Duration(key string, def, low time.Duration) time.Duration {
	v, ok := t.values[key]
	if !ok {
		return def
	}
	s, isString := v.(string)
	d, err := time.ParseDuration(s)
	if !isString || err != nil {
		t.Errorf(key, `write it like "5s" or "500ms"`, "%s is not a duration", FormatValue(v))
		return def
	}
	switch {
	case d >= low:
		return min(d, maxDuration)
	case d < 0:
		t.Errorf(key, "a duration cannot run backwards", "%s is negative", FormatValue(v))
	case low > time.Nanosecond:
		t.Errorf(key, "use at least "+timefmt.Setting(low), "%s is too short", FormatValue(v))
	default:
		t.Errorf(key, "it must be greater than zero", "%s is zero", FormatValue(v))
	}
	return def
}

// Elem is one string of an array with its line.
type Elem struct {
	Value string
	Line  int
}

// Values returns the strings without their lines.
func Values(elems []Elem) []string {
	var all []string
	for _, e := range elems {
		all = append(all, e.Value)
	}
	return all
}

// List reads an array of strings without empty or repeated ones; example is shown when the value is not such an array.
func (t *Table) List(key, example string) []Elem { return readList(t, key, example, false) }

// Arguments is List for the arguments of a program, which may be empty and may be repeated.
func Arguments(t *Table, key, example string) []string {
	return Values(readList(t, key, example, true))
}

func readList(t *Table, key, example string, repeats bool) []Elem {
	v, ok := t.values[key]
	if !ok {
		return nil
	}
	array, ok := v.([]any)
	if !ok {
		t.Errorf(key, "write it like "+example, "%s is not an array of strings", FormatValue(v))
		return nil
	}
	var all []Elem
	for i, v := range array {
		line := t.ElementLine(key, i)
		s, ok := v.(string)
		switch {
		case !ok:
			t.ErrorfAt(line, key, "write it like "+example, "element %d is %s, not a string", i+1, FormatValue(v))
		case s == "" && !repeats, strings.ContainsRune(s, 0):
			t.ErrorfAt(line, key, "remove it", "element %d is empty or contains a NUL character", i+1)
		case !repeats && slices.ContainsFunc(all, func(e Elem) bool { return e.Value == s }):
			t.ErrorfAt(line, key, "remove one", "%s is listed twice", FormatValue(s))
		default:
			all = append(all, Elem{s, line})
		}
	}
	return all
}

// Command reads program and arguments.
func (t *Table) Command(key string) []string {
	args := Arguments(t, key, commandExample)
	if t.Has(key) && len(args) == 0 {
		if v, ok := t.values[key].([]any); ok && len(v) == 0 {
			t.Errorf(key, "write it like "+commandExample, "the command is empty")
		}
		return nil
	}
	if len(args) > 0 && (args[0] == "" || strings.Contains(args[0], "/") && !IsAbs(args[0])) {
		t.Errorf(key, absolutePathHint, "%s is not an absolute path", FormatValue(args[0]))
	}
	return args
}

// StringMap reads a table of strings; check returns the reason why an entry is wrong, or "".
func (t *Table) StringMap(key string, check func(name, value string) (reason, hint string)) map[string]string {
	v, ok := t.values[key]
	if !ok {
		return nil
	}
	m, ok := v.(map[string]any)
	if !ok {
		t.Errorf(key, fmt.Sprintf(`write it like %s = { NAME = "value" }`, key), "%s is not a table of strings", FormatValue(v))
		return nil
	}
	all := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(m)) {
		v := m[name]
		line := t.doc.lines.line(childPath(childPath(t.path, key), name))
		s, ok := v.(string)
		if !ok {
			t.ErrorfAt(line, key+"."+name, stringHint(v), "the value is not a string") // and may be a secret
			continue
		}
		if reason, hint := check(name, s); reason != "" {
			t.ErrorfAt(line, key+"."+name, hint, "%s", reason)
			continue
		}
		all[name] = s
	}
	if len(all) == 0 {
		return nil
	}
	return all
}
