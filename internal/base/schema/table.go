// Package schema reads TOML files strictly. It rejects unknown keys and reports all errors of a file at once,
// each with its line, key, reason and a hint. It also formats values for comparison and hides secrets.
package schema

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"github.com/BurntSushi/toml"

	"hacluster/internal/base/text"
	"hacluster/internal/base/textfile"
	"hacluster/internal/base/timefmt"
)

// Schema describes one kind of file.
type Schema struct {
	Name  string              // file name for messages
	Root  string              // name of the top-level table in Keys
	Keys  map[string][]string // known keys by table
	Order []string            // order in which tables are searched for a misplaced key
	Title map[string]string   // how messages refer to each table
	Other *Schema             // another file whose top level is searched for a misplaced key
	// IsAdminOnly reports whether Redact hides a string that Hide shows. isFirst marks the first element of an array. The
	// function may be nil.
	IsAdminOnly func(key, value string, isFirst bool) bool
	// Secret lists dotted keys that contain secrets, such as group.resource.env. All values of a table are
	// hidden. A string is taken to be a URL, in which the password and tokens are hidden.
	Secret []string
	// Removed maps the dotted name of a key that no longer exists to the advice on what to write instead.
	Removed map[string]string
	// Private lists dotted keys that are hidden completely, such as the URL of a webhook, whose path may be
	// the secret.
	Private []string
}

// document is the state shared by all tables of one file. The file is decoded into maps instead of structs,
// so that one invalid value does not hide the others.
type document struct {
	file   string
	text   string // without a byte order mark
	lines  *lineIndex
	schema *Schema
	errs   []Error
}

// Open decodes text and returns its top-level table. file is the name used in messages. Open fails only if
// the text is past a limit or not valid TOML. All other errors are collected while the tables are read, and
// returned by Table.Err.
func Open(file string, text []byte, schema *Schema) (*Table, error) {
	d := &document{file: file, schema: schema, text: string(textfile.Decode(text))}
	values, lines, err := decode(file, d.text)
	if err != nil {
		return nil, err
	}
	d.lines = lines
	return &Table{doc: d, kind: schema.Root, values: values}, nil
}

// EqualTables compares the top-level array of tables at key in two TOML texts, and returns the names of the
// tables that are equal in both. It needs no schema.
func EqualTables(key, one, other string) map[string]bool {
	tables := func(text string) []*Table {
		root, err := Open("", []byte(text), &Schema{})
		if err != nil {
			return nil
		}
		return root.Tables(key)
	}
	before, equal := map[string]map[string]any{}, map[string]bool{}
	for _, t := range tables(one) {
		before[fmt.Sprint(t.values["name"])] = t.values
	}
	for _, t := range tables(other) {
		if name := fmt.Sprint(t.values["name"]); reflect.DeepEqual(t.values, before[name]) {
			equal[name] = true
		}
	}
	return equal
}

// syntaxError converts an error of the TOML decoder, and adds hints for mistakes that are common on Windows.
func syntaxError(file string, err error) Error {
	f := Error{File: file, Line: 1, Reason: "not valid TOML: " + err.Error(),
		Hint: "fix this syntax error first, then check the file again"}
	if p, ok := errors.AsType[toml.ParseError](err); ok {
		reason := p.Message
		if reason == "" { // The decoder leaves Message empty for some errors.
			reason = err.Error()
			if _, after, ok := strings.Cut(reason, "): "); ok {
				reason = after
			}
			reason = strings.TrimPrefix(reason, fmt.Sprintf("toml: line %d: ", p.Position.Line))
		}
		f.Line, f.Reason = max(1, p.Position.Line), "not valid TOML: "+strings.TrimSuffix(reason, ".")
		if strings.Contains(reason, "escape") || strings.Contains(reason, "hexadecimal digits after") {
			f.Hint = `put text that contains backslashes in single quotes, such as 'C:\Program Files\app'`
		}
		if strings.Contains(reason, "UTF-") {
			f.Reason = "not valid TOML: the file is not encoded in UTF-8"
			f.Hint = "save the file as UTF-8"
		}
	}
	return f
}

// Table gives typed access to one TOML table. Each getter returns its default if the key is missing or
// invalid, and records an error if it is invalid.
type Table struct {
	doc    *document
	kind   string // index into Schema.Keys
	path   string // path in the lineIndex
	key    string // dotted key for messages; empty at the root
	values map[string]any

	hasUnknownKey bool
}

// Err joins all errors recorded for the file, including those of other tables. It returns nil if there are
// none.
func (t *Table) Err() error { return joinErrors(t.doc.errs) }

// ErrorCount returns the number of errors recorded for the file. Compare it before and after a getter to
// learn whether the value was valid.
func (t *Table) ErrorCount() int { return len(t.doc.errs) }

// File returns the file name that was passed to Open.
func (t *Table) File() string { return t.doc.file }

// HasUnknownKey reports whether RejectUnknownKeys has found an unknown key in this table.
func (t *Table) HasUnknownKey() bool { return t.hasUnknownKey }

// Value returns the value of key as decoded from TOML, or nil if the key is missing.
func (t *Table) Value(key string) any { return t.values[key] }

// Keys returns the keys that are present, sorted.
func (t *Table) Keys() []string { return slices.Sorted(maps.Keys(t.values)) }

// IsEmptyArray reports whether the value of key is an array without elements.
func (t *Table) IsEmptyArray(key string) bool {
	array, ok := t.values[key].([]any)
	return ok && len(array) == 0
}

// Has reports whether the key exists, whatever its value.
func (t *Table) Has(key string) bool { _, ok := t.values[key]; return ok }

// Line returns the line of the key, or of the table when the key is missing.
func (t *Table) Line(key string) int { return t.doc.lines.line(childPath(t.path, key)) }

// ElementLine returns the line of the element with the 0-based index i in the array at key.
func (t *Table) ElementLine(key string, i int) int {
	return t.doc.lines.line(elementPath(childPath(t.path, key), i))
}

func (t *Table) dottedKey(key string) string {
	if key == "" { // TOML allows an empty key.
		key = `""`
	}
	if t.key == "" {
		return key
	}
	return t.key + "." + key
}

// Errorf records an error for key. The format gives the reason, and hint says how to fix it.
func (t *Table) Errorf(key, hint, format string, args ...any) {
	t.ErrorfAt(t.Line(key), key, hint, format, args...)
}

// ErrorfAt is like Errorf with an explicit line, such as that of an array element.
func (t *Table) ErrorfAt(line int, key, hint, format string, args ...any) {
	reason := fmt.Sprintf(format, args...)
	t.doc.errs = append(t.doc.errs, Error{File: t.doc.file, Line: line, Key: t.dottedKey(key),
		Reason: reason, Hint: hint})
}

// Str reads a string, which may be empty.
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
		t.Errorf(key, "remove the NUL character", "the string contains a NUL character")
		return def
	}
	return s
}

func stringHint(v any) string {
	switch v.(type) {
	case []any, []map[string]any, map[string]any:
		return "use a single string in double quotes"
	default:
		return "put the value in double quotes"
	}
}

// RequiredStr reads a string that must be present and not empty. It returns false if it recorded an error.
func (t *Table) RequiredStr(key, hint string) (string, bool) {
	if !t.Has(key) {
		t.Errorf(key, hint, "this key is required")
		return "", false
	}
	before := len(t.doc.errs)
	s := t.Str(key, "")
	if len(t.doc.errs) > before {
		return "", false
	}
	if s == "" {
		t.Errorf(key, hint, "the value is empty")
		return "", false
	}
	return s, true
}

// Enum reads a string that must be one of words.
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
		t.Errorf(key, "use "+FormatChoices(words), "%s is not a valid value", FormatValue(v))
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
		t.Errorf(key, "use true or false, without quotes", "%s is not a boolean", FormatValue(v))
		return def
	}
	return b
}

// Int reads an integer between low and high, inclusive.
func (t *Table) Int(key string, def, low, high int) int {
	v, ok := t.values[key]
	if !ok {
		return def
	}
	n, ok := v.(int64)
	if !ok {
		t.Errorf(key, "use digits without quotes", "%s is not an integer", FormatValue(v))
		return def
	}
	if n < int64(low) || n > int64(high) {
		t.Errorf(key, fmt.Sprintf("use a value from %d to %d", low, high), "%d is out of range", n)
		return def
	}
	return int(n)
}

// Duration reads a string such as "5s". The duration must be at least low; pass Positive to reject only zero
// and negative values. Durations longer than a year are reduced to a year.
func (t *Table) Duration(key string, def, low time.Duration) time.Duration {
	v, ok := t.values[key]
	if !ok {
		return def
	}
	s, isString := v.(string)
	d, err := time.ParseDuration(s)
	if !isString || err != nil {
		t.Errorf(key, `use a number with a unit, in quotes, such as "5s" or "500ms"`, "%s is not a duration", FormatValue(v))
		return def
	}
	switch {
	case d >= low:
		return min(d, maxDuration)
	case d < 0:
		t.Errorf(key, `use a positive duration, such as "5s"`, "%s is negative", FormatValue(v))
	case low > time.Nanosecond:
		t.Errorf(key, "use at least "+timefmt.Setting(low), "%s is too short", FormatValue(v))
	default:
		t.Errorf(key, "use a duration greater than zero", "%s is too short", FormatValue(v))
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

// List reads an array of unique, non-empty strings. Error messages suggest example.
func (t *Table) List(key, example string) []Elem { return t.readList(key, example, false) }

// Arguments reads the arguments of a program. Unlike List, it allows empty and repeated strings.
func (t *Table) Arguments(key, example string) []string {
	return Values(t.readList(key, example, true))
}

// readList reads an array of strings. Empty and repeated strings are only accepted if isArguments is true.
func (t *Table) readList(key, example string, isArguments bool) []Elem {
	v, ok := t.values[key]
	if !ok {
		return nil
	}
	array, ok := v.([]any)
	if !ok {
		t.Errorf(key, "example: "+example, "%s is not an array of strings", FormatValue(v))
		return nil
	}
	var all []Elem
	isListed := map[string]bool{}
	for i, v := range array {
		line := t.ElementLine(key, i)
		s, ok := v.(string)
		switch {
		case !ok:
			t.ErrorfAt(line, key, "example: "+example, "element %d is %s, not a string", i+1, FormatValue(v))
		case s == "" && !isArguments, strings.ContainsRune(s, 0):
			t.ErrorfAt(line, key, "correct or remove the element", "element %d is empty or contains a NUL character", i+1)
		case !isArguments && isListed[s]:
			t.ErrorfAt(line, key, "remove the duplicate", "%s is listed twice", FormatValue(s))
		default:
			all, isListed[s] = append(all, Elem{Value: s, Line: line}), true
		}
	}
	return all
}

// Command reads a program and its arguments. The program must be an absolute path or a name without a slash.
func (t *Table) Command(key string) []string {
	args := t.Arguments(key, commandExample)
	if t.IsEmptyArray(key) {
		t.Errorf(key, "example: "+commandExample, "the command is empty")
	}
	if len(args) == 0 {
		return nil
	}
	isRelativePath := strings.Contains(args[0], "/") && !IsAbs(args[0])
	if args[0] == "" || isRelativePath {
		t.Errorf(key, absolutePathHint, "%s is not an absolute path", FormatValue(args[0]))
	}
	return args
}

// StringMap reads a table of strings. check returns a reason and a hint for an invalid entry, and an empty
// reason for a valid one. The result is nil if there are no valid entries.
func (t *Table) StringMap(key string, check func(name, value string) (reason, hint string)) map[string]string {
	v, ok := t.values[key]
	if !ok {
		return nil
	}
	m, ok := v.(map[string]any)
	if !ok {
		t.Errorf(key, fmt.Sprintf(`example: %s = { NAME = "value" }`, key), "%s is not a table of strings", FormatValue(v))
		return nil
	}
	all := map[string]string{}
	for _, name := range slices.Sorted(maps.Keys(m)) {
		v := m[name]
		line := t.doc.lines.line(childPath(childPath(t.path, key), name))
		s, ok := v.(string)
		if !ok {
			t.ErrorfAt(line, key+"."+name, stringHint(v), "the value is not a string") // The value may be a secret.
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

// Sub returns the table at key. A missing or invalid table is returned as empty, so that its defaults apply.
func (t *Table) Sub(key string) *Table {
	s := &Table{doc: t.doc, kind: key, path: childPath(t.path, key), key: t.dottedKey(key), values: map[string]any{}}
	if v, ok := t.values[key]; ok {
		if values, isTable := v.(map[string]any); isTable {
			s.values = values
		} else {
			t.Errorf(key, "put the settings under the header ["+s.key+"]", "%s is not a table", FormatValue(v))
		}
	}
	return s
}

// Tables returns the elements of the array of tables at key.
func (t *Table) Tables(key string) []*Table {
	v, ok := t.values[key]
	if !ok {
		return nil
	}
	path, dotted := childPath(t.path, key), t.dottedKey(key)
	var maps []map[string]any
	switch v := v.(type) {
	case []map[string]any:
		maps = v
	case []any:
		for i, e := range v {
			m, ok := e.(map[string]any)
			if !ok {
				t.ErrorfAt(t.ElementLine(key, i), key, "start each table with the header [["+dotted+"]]",
					"%s is not a table", FormatValue(e))
				m = nil
			}
			maps = append(maps, m) // A nil entry preserves the indices of the following tables.
		}
	default:
		t.Errorf(key, "start each table with the header [["+dotted+"]], in double brackets",
			"%s is not an array of tables", FormatValue(v))
	}
	var all []*Table
	for i, m := range maps {
		if m != nil {
			all = append(all, &Table{doc: t.doc, kind: dotted, path: elementPath(path, i), key: dotted, values: m})
		}
	}
	return all
}

// RejectUnknownKeys records an error for each key that the schema does not list. Call it after reading the
// table. If an unknown key looks like a misspelling, earlier errors about the intended key, such as "is
// missing", are removed.
func (t *Table) RejectUnknownKeys() {
	for _, key := range slices.Sorted(maps.Keys(t.values)) {
		if advice, ok := t.doc.schema.Removed[t.dottedKey(key)]; ok {
			t.Errorf(key, advice, "this key has been removed")
			continue
		}
		if slices.Contains(t.doc.schema.Keys[t.kind], key) {
			continue
		}
		if meant := text.ClosestMatch(key, t.doc.schema.Keys[t.kind]); meant != "" {
			line := t.Line(meant)
			t.doc.errs = slices.DeleteFunc(t.doc.errs,
				func(f Error) bool { return f.Line == line && f.Key == t.dottedKey(meant) })
		}
		t.Errorf(key, t.unknownKeyHint(key), "unknown key")
		t.hasUnknownKey = true
	}
}

// unknownKeyHint suggests the table or file that key belongs to, or the key that was probably meant.
func (t *Table) unknownKeyHint(key string) string {
	known := t.doc.schema
	for _, kind := range known.Order {
		if slices.Contains(known.Keys[kind], key) {
			return "move the key to " + known.Title[kind]
		}
	}
	if hint := text.DidYouMean(key, known.Keys[t.kind]); hint != "" {
		return hint
	}
	if other := known.Other; other != nil && slices.Contains(other.Keys[other.Root], key) {
		return "move the key to " + other.Name
	}
	return "valid keys: " + strings.Join(known.Keys[t.kind], ", ")
}

// RejectKeysOfOtherTypes records an error for each key that, according to typesByKey, does not apply to typ.
// what names the object in messages, such as "probe". hintFor may return a specific hint for a key, and may
// be nil.
func (t *Table) RejectKeysOfOtherTypes(typesByKey map[string][]string, typ, what string, hintFor func(key string) string) {
	for _, key := range slices.Sorted(maps.Keys(typesByKey)) {
		types := typesByKey[key]
		if !t.Has(key) || slices.Contains(types, typ) {
			continue
		}
		hint := "remove the key, or change the type"
		if hintFor != nil {
			hint = cmp.Or(hintFor(key), hint)
		}
		t.Errorf(key, hint, "this key is only valid for type %s, but this %s has type %s", FormatChoices(types), what, typ)
	}
}
