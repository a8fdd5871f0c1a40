package schema

import (
	"fmt"
	"maps"
	"net/netip"
	"net/url"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/secret"
	"hacluster/internal/base/timefmt"
)

// Property is a configuration key with its formatted value, for display and comparison.
type Property struct {
	Name         string
	Value        string // text after a NUL byte is secret: it is compared but never displayed
	NeedsRestart bool   // a change takes effect only when the service is restarted
	AdminOnly    bool   // the value may contain a password, so only administrators may see it
}

// secretSeparator divides a Property value into the displayed part and the secret part.
const secretSeparator = "\x00"

// DisplayValue returns the part of the value that is safe to print.
func (p Property) DisplayValue() string {
	value, _, _ := strings.Cut(p.Value, secretSeparator)
	return value
}

// Properties returns, in order, the fields of a struct that have a tag such as `key:"header,secret"`. These
// options may follow the key name:
//
//   - command: the field is a program with arguments. This implies admin.
//   - admin: only administrators may see the value.
//   - secret: the values of a map, or the password and tokens of a URL, are not displayed.
//   - restart: a change takes effect only when the service is restarted.
//   - negated: the field is a bool that is true if the key is false.
//   - inline: the field is a struct with tagged fields, or a map[string]string with one entry per key.
func Properties(structValue any) (all []Property) {
	v := reflect.ValueOf(structValue)
	for i := range v.NumField() {
		tag, ok := v.Type().Field(i).Tag.Lookup("key")
		if !ok {
			continue
		}
		name, options := parseKeyTag(tag)
		value := v.Field(i).Interface()
		if slices.Contains(options, "inline") {
			all = append(all, inlineProperties(value)...)
			continue
		}
		all = append(all, Property{
			Name:         name,
			Value:        formatField(value, options),
			NeedsRestart: slices.Contains(options, "restart"),
			AdminOnly:    slices.Contains(options, "command") || slices.Contains(options, "admin"),
		})
	}
	return all
}

// FindProperty returns the property with the given name. If there is none, the result has an empty value.
func FindProperty(all []Property, name string) Property {
	for _, p := range all {
		if p.Name == name {
			return p
		}
	}
	return Property{Name: name}
}

// SecretKeys returns the keys of the struct fields that have the tag option "secret". See Properties.
func SecretKeys(structValue any) (all []string) {
	t := reflect.TypeOf(structValue)
	for i := range t.NumField() {
		name, options := parseKeyTag(t.Field(i).Tag.Get("key"))
		if slices.Contains(options, "secret") {
			all = append(all, name)
		}
	}
	return all
}

func parseKeyTag(tag string) (name string, options []string) {
	parts := strings.Split(tag, ",")
	return parts[0], parts[1:]
}

// inlineProperties returns the properties of a struct, or one property per entry of a map, sorted by name.
func inlineProperties(value any) (all []Property) {
	entries, isMap := value.(map[string]string)
	if !isMap {
		return Properties(value)
	}
	for _, name := range slices.Sorted(maps.Keys(entries)) {
		all = append(all, Property{Name: name, Value: entries[name]})
	}
	return all
}

// formatField returns the Property value of a field with the given tag options. A zero number, duration or prefix means
// that the key is not set, and is formatted as "".
func formatField(value any, options []string) string {
	isSecret := slices.Contains(options, "secret")
	switch v := value.(type) {
	case string:
		if isSecret {
			return formatSecretURL(v)
		}
	case []string:
		if slices.Contains(options, "command") {
			return FormatCommand(v)
		}
		return FormatList(v)
	case bool:
		return strconv.FormatBool(v != slices.Contains(options, "negated"))
	case []int:
		numbers := make([]string, len(v))
		for i, n := range v {
			numbers[i] = strconv.Itoa(n)
		}
		return FormatList(numbers)
	case map[string]string:
		if isSecret {
			return FormatSecretMap(v)
		}
		return FormatMap(v)
	case time.Duration:
		if v == 0 {
			return ""
		}
		return timefmt.Setting(v)
	case int:
		if v == 0 {
			return ""
		}
	case netip.Prefix:
		if !v.IsValid() {
			return ""
		}
	}
	return fmt.Sprint(value)
}

// FormatList joins names, which must not contain commas.
func FormatList(all []string) string { return strings.Join(all, ", ") }

// FormatCommand formats a program and its arguments, with enough quoting that different commands never look
// the same.
func FormatCommand(args []string) string {
	quoted := make([]string, len(args))
	for i, a := range args {
		quoted[i] = a
		if a == "" || strings.ContainsAny(a, " \t\r\n\"'\\") {
			quoted[i] = strconv.Quote(a)
		}
	}
	return strings.Join(quoted, " ")
}

// FormatMap formats a table of strings, sorted by key.
func FormatMap(m map[string]string) string {
	var all []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		all = append(all, k+"="+strconv.Quote(m[k]))
	}
	return strings.Join(all, ", ")
}

// FormatSecretMap returns a Property value that displays only the keys of m, because environment variables
// and request headers may contain passwords.
func FormatSecretMap(m map[string]string) string {
	if len(m) == 0 {
		return ""
	}
	return FormatList(slices.Sorted(maps.Keys(m))) + secretSeparator + FormatMap(m)
}

// FormatURLOrigin returns a Property value that displays only the scheme and host of a URL, because the path
// of a webhook may be its secret.
func FormatURLOrigin(raw string) string {
	u, err := url.Parse(raw)
	switch {
	case raw == "":
		return ""
	case err != nil || u.Host == "": // The URL is a template.
		return Hidden + secretSeparator + raw
	}
	return u.Scheme + "://" + u.Host + secretSeparator + raw
}

// formatSecretURL returns a Property value that displays a URL without its password and tokens.
func formatSecretURL(raw string) string {
	if shown := secret.RedactQuery(urlPasswordPattern.ReplaceAllString(raw, "${1}xxxxx@"), Hidden); shown != raw {
		return shown + secretSeparator + raw
	}
	return raw
}
