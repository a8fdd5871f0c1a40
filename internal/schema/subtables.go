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
	s := &Table{doc: t.doc, kind: key, path: child(t.path, key), key: t.dotted(key), m: map[string]any{}}
	if v, ok := t.m[key]; ok {
		if s.m, ok = v.(map[string]any); !ok {
			s.m = map[string]any{}
			t.Fault(key, "write it as a table: ["+s.key+"]", "%s is not a table", Show(v))
		}
	}
	return s
}

// Tables opens an array of tables.
func (t *Table) Tables(key string) []*Table {
	v, ok := t.m[key]
	if !ok {
		return nil
	}
	path, dotted := child(t.path, key), t.dotted(key)
	var maps []map[string]any
	switch v := v.(type) {
	case []map[string]any:
		maps = v
	case []any:
		for i, e := range v {
			m, ok := e.(map[string]any)
			if !ok {
				t.FaultAt(t.doc.lines.line(element(path, i)), key, "begin each with [["+dotted+"]]", "%s is not a table", Show(e))
				m = nil
			}
			maps = append(maps, m) // keeps the indices of the others
		}
	default:
		t.Fault(key, "begin each with [["+dotted+"]], in double brackets", "%s is not an array of tables", Show(v))
	}
	var all []*Table
	for i, m := range maps {
		if m != nil {
			all = append(all, &Table{doc: t.doc, kind: dotted, path: element(path, i), key: dotted, m: m})
		}
	}
	return all
}

// Done reports the unknown keys. Earlier messages about a key of which one of them is a misspelling are removed,
// because they would mislead.
func (t *Table) Done() {
	for _, key := range slices.Sorted(maps.Keys(t.m)) {
		if slices.Contains(t.doc.schema.Keys[t.kind], key) {
			continue
		}
		if meant := text.ClosestMatch(key, t.doc.schema.Keys[t.kind]); meant != "" {
			line := t.Line(meant)
			t.doc.faults = slices.DeleteFunc(t.doc.faults,
				func(f Fault) bool { return f.Line == line && f.Key == t.dotted(meant) })
		}
		t.Fault(key, unknownHint(t, key), "unknown key")
		t.unknown = true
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

// Only reports keys that do not apply to this type of resource or probe. instead returns where the type has its own
// place for such a setting; empty: it has none.
func (t *Table) Only(applies map[string][]string, typ, what string, instead func(key string) string) {
	for _, key := range slices.Sorted(maps.Keys(applies)) {
		if types := applies[key]; t.Has(key) && !slices.Contains(types, typ) {
			t.Fault(key, cmp.Or(instead(key), "remove it, or change the type"), "applies to type %s, and this %s is of type %s",
				Or(types), what, typ)
		}
	}
}
