package schema

import (
	"bytes"
	"encoding/json"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"hacluster/internal/base/timefmt"
)

// JSONSchema returns the JSON Schema of a file with the given top-level keys. It uses draft 7, which Taplo and the
// editors that build on it support.
func JSONSchema(title, description string, keys []Key) ([]byte, error) {
	root := TableOf(keys).JSONSchema()
	root["$schema"] = "http://json-schema.org/draft-07/schema#"
	root["title"] = title
	root["description"] = description
	var out bytes.Buffer
	encoder := json.NewEncoder(&out)
	encoder.SetEscapeHTML(false)
	encoder.SetIndent("", "  ")
	err := encoder.Encode(root)
	return out.Bytes(), err
}

// DefaultValue returns the default as it is written in the file, or nil if Default is not set.
func (k Key) DefaultValue() any {
	if d, ok := k.Default.(time.Duration); ok {
		return timefmt.Setting(d)
	}
	return k.Default
}

func (k Key) description() string {
	if k.DefaultDoc == "" {
		return k.Doc
	}
	return k.Doc + " Default: " + k.DefaultDoc + "."
}

func (k Key) jsonSchema() map[string]any {
	s := k.Type.JSONSchema()
	s["description"] = k.description()
	if k.Default != nil {
		s["default"] = k.DefaultValue()
	}
	return s
}

// with returns a copy of t with one more JSON Schema keyword.
func (t Type) with(keyword string, value any) Type {
	t.constraints = maps.Clone(t.constraints)
	t.constraints[keyword] = value
	return t
}

// JSONSchema returns the JSON Schema keywords that describe the values of t.
func (t Type) JSONSchema() map[string]any {
	if t.keys == nil {
		return maps.Clone(t.constraints)
	}
	properties := map[string]any{}
	for _, key := range t.keys {
		properties[key.Name] = key.jsonSchema()
	}
	// Editors complete the keys under "properties", so the keys of all variants are listed there.
	for name := range TypesByKey(t.variants) {
		properties[name] = t.variantKeySchema(name)
	}
	table := map[string]any{"type": "object", "properties": properties, "additionalProperties": false}
	addRequired(table, t.keys)
	var conditions []any
	for _, v := range t.variants {
		conditions = append(conditions, t.variantCondition(v))
	}
	if conditions != nil {
		table["allOf"] = conditions
	}
	if t.isArray {
		return map[string]any{"type": "array", "items": table}
	}
	return table
}

// variantKeySchema describes a key that one or more variants declare. It keeps only the keywords on which all of them
// agree; variantCondition has the rest.
func (t Type) variantKeySchema(name string) map[string]any {
	var common map[string]any
	var descriptions []string
	typesByDescription := map[string][]string{}
	for _, v := range t.variants {
		i := slices.IndexFunc(v.Keys, func(k Key) bool { return k.Name == name })
		if i < 0 {
			continue
		}
		own, description := v.Keys[i].jsonSchema(), v.Keys[i].description()
		if common == nil {
			common = own
		}
		maps.DeleteFunc(common, func(keyword string, value any) bool { return !reflect.DeepEqual(value, own[keyword]) })
		if typesByDescription[description] == nil {
			descriptions = append(descriptions, description)
		}
		typesByDescription[description] = append(typesByDescription[description], v.Name)
	}
	for i, description := range descriptions {
		descriptions[i] = "For type " + FormatChoices(typesByDescription[description]) + ": " + description
	}
	common["description"] = strings.Join(descriptions, "\n\n")
	return common
}

// variantCondition restricts a table whose "type" names v to the common keys and the keys of v.
func (t Type) variantCondition(v Variant) map[string]any {
	properties := map[string]any{}
	for _, key := range v.Keys {
		s := key.jsonSchema()
		delete(s, "description")
		properties[key.Name] = s
	}
	then := map[string]any{
		"properties":    properties,
		"propertyNames": map[string]any{"enum": namesOf(slices.Concat(t.keys, v.Keys))},
	}
	addRequired(then, v.Keys)
	hasType := map[string]any{"properties": map[string]any{"type": map[string]any{"const": v.Name}}, "required": []string{"type"}}
	return map[string]any{"if": hasType, "then": then}
}

func addRequired(table map[string]any, keys []Key) {
	required := slices.DeleteFunc(slices.Clone(keys), func(k Key) bool { return !k.Required })
	if len(required) > 0 {
		table["required"] = namesOf(required)
	}
}
