package schema

import (
	"slices"
)

// Key declares one key of a configuration file. The parser accepts only declared keys, and the JSON Schema for editors
// and the reference in the manual are generated from the same declarations.
type Key struct {
	Name     string
	Type     Type
	Required bool
	// Default is the value that applies if the key is missing: a string, bool, int, time.Duration or slice of strings.
	// It is nil if there is no default, or if the default depends on other settings.
	Default any
	// DefaultDoc describes a default that Default cannot express, in a phrase such as "all members".
	DefaultDoc string
	Doc        string // what the key means, in full sentences for users
	Example    string // optional: a valid TOML value other than the default
}

// Type describes the values that a key accepts. It may accept more than the parser, which also checks the content of
// strings and the relations between keys, but never less.
type Type struct {
	constraints map[string]any // JSON Schema keywords
	keys        []Key          // the keys of a table
	variants    []Variant
	isArray     bool // an array of tables instead of a single table
}

// Variant lists the additional keys that a table accepts if its key "type" has the value Name.
type Variant struct {
	Name string
	Keys []Key
}

// These are the types that need no parameters.
var (
	String         = Type{constraints: map[string]any{"type": "string"}}
	NonEmptyString = Type{constraints: map[string]any{"type": "string", "minLength": 1}}
	Boolean        = Type{constraints: map[string]any{"type": "boolean"}}
	Name           = Matching(namePattern.String())
	Duration       = Matching(`^[+-]?(0|(([0-9]+\.?[0-9]*|\.[0-9]+)(ns|us|µs|μs|ms|s|m|h))+)$`) // time.ParseDuration
	AbsolutePath   = Matching(`^(/|\\\\|[A-Za-z]:[/\\])`)
	Arguments      = Type{constraints: map[string]any{"type": "array", "items": String.constraints}}
	Command        = Arguments.NonEmpty()
	// Params is the type that Table.Params reads.
	Params = MapOf(Type{constraints: map[string]any{"type": []string{"string", "integer", "boolean"}}})
)

// Matching returns the type of the strings that match a regular expression.
func Matching(pattern string) Type {
	return Type{constraints: map[string]any{"type": "string", "pattern": pattern}}
}

// Integer returns the type of the integers from low to high, inclusive.
func Integer(low, high int) Type {
	return Type{constraints: map[string]any{"type": "integer", "minimum": low, "maximum": high}}
}

// OneOf returns the type that accepts only the given values.
func OneOf[V ~string | ~int | ~bool](values []V) Type {
	return Type{constraints: map[string]any{"enum": values}}
}

// Either returns the type that accepts the values of both a and b.
func Either(a, b Type) Type {
	return Type{constraints: map[string]any{"anyOf": []any{a.constraints, b.constraints}}}
}

// ArrayOf returns the type of an array whose elements may repeat.
func ArrayOf(element Type) Type {
	return Type{constraints: map[string]any{"type": "array", "items": element.constraints}}
}

// ListOf returns the type of an array with unique elements.
func ListOf(element Type) Type { return ArrayOf(element).with("uniqueItems", true) }

// NonEmpty returns the array type t without the empty array.
func (t Type) NonEmpty() Type { return t.with("minItems", 1) }

// MapOf returns the type of a table whose keys the user chooses.
func MapOf(value Type) Type {
	return Type{constraints: map[string]any{"type": "object", "additionalProperties": value.constraints}}
}

// TableOf returns the type of a [table] with the given keys.
func TableOf(keys []Key) Type { return Type{keys: keys} }

// TablesOf returns the type of an [[array of tables]]. With variants, keys must include the key "type".
func TablesOf(keys []Key, variants ...Variant) Type {
	return Type{keys: keys, variants: variants, isArray: true}
}

// HasKey reports whether keys includes a key with the given name.
func HasKey(keys []Key, name string) bool {
	return slices.ContainsFunc(keys, func(k Key) bool { return k.Name == name })
}

// TypesByKey maps the name of each key of the variants to the names of the variants that accept it.
func TypesByKey(variants []Variant) map[string][]string {
	types := map[string][]string{}
	for _, v := range variants {
		for _, key := range v.Keys {
			types[key.Name] = append(types[key.Name], v.Name)
		}
	}
	return types
}

// KeyNames returns the names of the keys of a file by table, for Schema.Keys. The top-level table is called root, and
// the other tables have their dotted names.
func KeyNames(root string, keys []Key) map[string][]string {
	names := map[string][]string{}
	var add func(table, prefix string, t Type)
	add = func(table, prefix string, t Type) {
		names[table] = t.keyNames()
		for _, key := range t.keys {
			if key.Type.keys != nil {
				add(prefix+key.Name, prefix+key.Name+".", key.Type)
			}
		}
	}
	add(root, "", TableOf(keys))
	return names
}

// keyNames returns the common keys of a table in order, followed by the sorted keys of its variants.
func (t Type) keyNames() []string {
	var specific []string
	for _, v := range t.variants {
		specific = append(specific, namesOf(v.Keys)...)
	}
	slices.Sort(specific)
	return append(namesOf(t.keys), slices.Compact(specific)...)
}

func namesOf(keys []Key) (names []string) {
	for _, key := range keys {
		names = append(names, key.Name)
	}
	return names
}

// Keys returns the keys of a table, without those of its variants. It returns nil if t is not a table of declared keys.
func (t Type) Keys() []Key { return t.keys }

// Variants returns the variants of an array of tables.
func (t Type) Variants() []Variant { return t.variants }
