package schema

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"hacluster/internal/text"
)

// Sub opens a table; an absent one is empty, so that its defaults apply.
func (t *Table) Sub(key string) *Table {
	s := &Table{doc: t.doc, kind: key, path: childPath(t.path, key), key: t.dottedKey(key), values: map[string]any{}}
	if v, ok := t.values[key]; ok {
		if s.values, ok = v.(map[string]any); !ok {
			s.values = map[string]any{}
			t.Errorf(key, "write it as a table: ["+s.key+"]", "%s is not a table", FormatValue(v))
		}
	}
	return s
}

// Tables opens an array of tables.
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
				t.ErrorfAt(t.doc.lines.line(elementPath(path, i)), key, "begin each with [["+dotted+"]]", "%s is not a table", FormatValue(e))
				m = nil
			}
			maps = append(maps, m) // keeps the indices of the others
		}
	default:
		t.Errorf(key, "begin each with [["+dotted+"]], in double brackets", "%s is not an array of tables", FormatValue(v))
	}
	var all []*Table
	for i, m := range maps {
		if m != nil {
			all = append(all, &Table{doc: t.doc, kind: dotted, path: elementPath(path, i), key: dotted, values: m})
		}
	}
	return all
}

// RejectUnknownKeys reports the unknown keys. Earlier messages about a key of which one of them is a misspelling are removed,
// because they would mislead.
func (t *Table) RejectUnknownKeys() {
	for _, key := range slices.Sorted(maps.Keys(t.values)) {
		if slices.Contains(t.doc.schema.Keys[t.kind], key) {
			continue
		}
		if meant := text.ClosestMatch(key, t.doc.schema.Keys[t.kind]); meant != "" {
			line := t.Line(meant)
			t.doc.errs = slices.DeleteFunc(t.doc.errs,
				func(f Error) bool { return f.Line == line && f.Key == t.dottedKey(meant) })
		}
		t.Errorf(key, unknownHint(t, key), "unknown key")
		t.hasUnknownKey = true
	}
}

func unknownHint(t *Table, key string) string {
	known := t.doc.schema
	for _, kind := range known.Order {
		if slices.Contains(known.Keys[kind], key) {
			return "it belongs to " + known.Title[kind]
		}
	}
	if hint := text.DidYouMean(key, known.Keys[t.kind]); hint != "" {
		return hint
	}
	if other := known.Other; other != nil && slices.Contains(other.Keys[other.Root], key) {
		return "it belongs to " + other.Name
	}
	return "known here: " + strings.Join(known.Keys[t.kind], ", ")
}

// RejectKeysOfOtherTypes reports keys that do not apply to this type of resource or probe. instead returns where the type has its own
// place for such a setting; empty: it has none.
func (t *Table) RejectKeysOfOtherTypes(typesByKey map[string][]string, typ, what string, hintFor func(key string) string) {
	for _, key := range slices.Sorted(maps.Keys(typesByKey)) {
		if types := typesByKey[key]; t.Has(key) && !slices.Contains(types, typ) {
			t.Errorf(key, cmp.Or(hintFor(key), "remove it, or change the type"), "applies to type %s, and this %s is of type %s",
				FormatChoices(types), what, typ)
		}
	}
}
