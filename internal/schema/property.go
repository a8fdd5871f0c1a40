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

	"hacluster/internal/secret"
	"hacluster/internal/timefmt"
)

// Property is one key of a configuration with its value, for display and comparison.
type Property struct {
	Name         string
	Value        string // rendered; text after a zero byte is compared and never shown
	NeedsRestart bool   // a service uses it only after a restart
}

// DisplayValue returns the part of a value that may be printed.
func (p Property) DisplayValue() string {
	value, _, _ := strings.Cut(p.Value, "\x00")
	return value
}

// Properties lists the fields of a struct that have a tag like `key:"header,secret"`, in their order. The words after
// the name of the key are:
//   - command: program and arguments, told apart from any other
//   - secret: the values are never shown, of a URL its password
//   - restart: a service takes it up only when it is started again
//   - inline: the field is a struct with such fields of its own
func Properties(of any) (all []Property) {
	v := reflect.ValueOf(of)
	for i := range v.NumField() {
		tag, ok := v.Type().Field(i).Tag.Lookup("key")
		if !ok {
			continue
		}
		name, options, _ := strings.Cut(tag, ",")
		has := func(word string) bool { return slices.Contains(strings.Split(options, ","), word) }
		if has("inline") {
			all = append(all, Properties(v.Field(i).Interface())...)
			continue
		}
		p := Property{Name: name, NeedsRestart: has("restart")}
		switch x := v.Field(i).Interface().(type) {
		case []string:
			if p.Value = FormatList(x); has("command") {
				p.Value = FormatCommand(x)
			}
		case []int:
			words := make([]string, len(x))
			for i, n := range x {
				words[i] = strconv.Itoa(n)
			}
			p.Value = FormatList(words)
		case map[string]string:
			if p.Value = FormatMap(x); has("secret") {
				p.Value = FormatSecretMap(x)
			}
		case time.Duration:
			if x != 0 {
				p.Value = timefmt.Setting(x)
			}
		case int:
			if x != 0 {
				p.Value = strconv.Itoa(x)
			}
		case netip.Prefix:
			if x.IsValid() {
				p.Value = x.String()
			}
		case string:
			if p.Value = x; has("secret") {
				p.Value = formatSecretURL(x)
			}
		default:
			p.Value = fmt.Sprint(x)
		}
		all = append(all, p)
	}
	return all
}

// FormatList renders a list of names, which hold no commas.
func FormatList(all []string) string { return strings.Join(all, ", ") }

// FormatCommand renders program and arguments so that two different ones never look alike.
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

// FormatMap renders a table of strings.
func FormatMap(m map[string]string) string {
	var all []string
	for _, k := range slices.Sorted(maps.Keys(m)) {
		all = append(all, k+"="+strconv.Quote(m[k]))
	}
	return strings.Join(all, ", ")
}

// FormatSecretMap shows only the names, because values of an environment and of request headers may be passwords.
func FormatSecretMap(m map[string]string) string {
	if len(m) == 0 {
		return ""
	}
	return FormatList(slices.Sorted(maps.Keys(m))) + "\x00" + FormatMap(m)
}

// FormatURLOrigin shows only the scheme and the host of a URL, because the path of a webhook may be its secret.
func FormatURLOrigin(raw string) string {
	u, err := url.Parse(raw)
	switch {
	case raw == "":
		return ""
	case err != nil || u.Host == "": // a template
		return Hidden + "\x00" + raw
	}
	return u.Scheme + "://" + u.Host + "\x00" + raw
}

func formatSecretURL(raw string) string {
	if shown := secret.RedactQuery(urlPasswordPattern.ReplaceAllString(raw, "${1}xxxxx@"), Hidden); shown != raw {
		return shown + "\x00" + raw
	}
	return raw
}
