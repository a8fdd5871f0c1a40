package schema

import (
	"net/url"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"hacluster/internal/secret"
)

// Hidden stands for a secret value in a text that was made for reading.
const Hidden = "********"

// stringSpan is where a string stands in a text, with its quotes.
type stringSpan struct {
	path     string // in the line index
	from, to int
}

// key returns the dotted key of a path, without indices.
func (p stringSpan) key() string {
	parts := strings.Split(p.path, "\x00")[1:]
	for i := range parts {
		parts[i], _, _ = strings.Cut(parts[i], "\x01")
	}
	return strings.Join(parts, ".")
}

// secretSpans returns the places of all strings that are secret, or that contain a password.
func (s *Schema) secretSpans(x *lineIndex) []stringSpan {
	return slices.DeleteFunc(slices.Clone(x.spans), func(p stringSpan) bool {
		key := p.key()
		return !slices.ContainsFunc(slices.Concat(s.Secret, s.Private), func(hidden string) bool {
			return key == hidden || strings.HasPrefix(key, hidden+".")
		})
	})
}

// Hide replaces every secret value of a valid text by Hidden, and returns how many there are. Everything else stays as
// it is, with comments and layout.
func (s *Schema) Hide(text string) (shown string, hidden int) {
	text, bom := strings.CutPrefix(text, "\ufeff")
	var b strings.Builder
	if bom {
		b.WriteString("\ufeff")
	}
	at := 0
	for _, p := range s.secretSpans(indexLines(text)) {
		quoted := text[p.from:p.to]
		masked := s.mask(p, quoted)
		if masked != quoted {
			hidden++
		}
		b.WriteString(text[at:p.from] + masked)
		at = p.to
	}
	b.WriteString(text[at:])
	return b.String(), hidden
}

// Reveal puts the values back that Hide has replaced, from a text that has them. A value stays hidden whose key that
// text lacks.
func (s *Schema) Reveal(text, from string) string {
	text, bom := strings.CutPrefix(text, "\ufeff")
	from = strings.TrimPrefix(from, "\ufeff")
	known, index := map[string]string{}, indexLines(from)
	for _, p := range s.secretSpans(index) {
		known[index.pathByNames(from, p.path)] = from[p.from:p.to]
	}
	var b strings.Builder
	if bom {
		b.WriteString("\ufeff")
	}
	at := 0
	index = indexLines(text)
	for _, p := range s.secretSpans(index) {
		value, ok := known[index.pathByNames(text, p.path)]
		if ok && s.mask(p, value) == text[p.from:p.to] {
			b.WriteString(text[at:p.from] + value)
			at = p.to
		}
	}
	b.WriteString(text[at:])
	return b.String()
}

// pathByNames replaces the positions in a path by the names of the tables there, so that it fits a text in another order.
func (x *lineIndex) pathByNames(text, path string) string {
	names := map[string]string{}
	for _, p := range x.spans {
		if table, ok := strings.CutSuffix(p.path, "\x00name"); ok {
			names[table] = text[p.from:p.to]
		}
	}
	out, at := "", 0
	for i := range len(path) + 1 {
		if i < len(path) && path[i] != 0 && path[i] != 1 {
			continue
		}
		part := path[at:i]
		if name, ok := names[path[:i]]; ok && strings.HasPrefix(part, "\x01") {
			part = "\x01" + name
		}
		out, at = out+part, i
	}
	return out
}

// urlPasswordPattern is that of a URL, which ends at the last @ before the path.
var urlPasswordPattern = regexp.MustCompile(`(://[^:/?#@]*:)[^/?#]*@`)

// hostPlaceholderPattern is a host like {address}, which is filled in later.
var hostPlaceholderPattern = regexp.MustCompile(`([/@])\{(\w+)\}`)

func parseURL(raw string) (*url.URL, error) {
	return url.Parse(hostPlaceholderPattern.ReplaceAllString(raw, "$1$2"))
}

// mask masks the quoted string at a place, or only its password and tokens when the key has a URL.
func (s *Schema) mask(p stringSpan, quoted string) string {
	const masked = `"` + Hidden + `"`
	if !slices.Contains(s.Secret, p.key()) {
		return masked
	}
	value, err := unquote(quoted)
	if err != nil {
		return masked
	}
	quoted = secret.RedactQuery(quoted, Hidden)
	if u, err := parseURL(value); err == nil {
		if _, has := u.User.Password(); !has {
			return quoted
		}
	}
	if urlPasswordPattern.MatchString(quoted) {
		return urlPasswordPattern.ReplaceAllString(quoted, "${1}"+Hidden+"@")
	}
	return masked // written with escapes
}

// unquote returns the value of a string as TOML writes it.
func unquote(quoted string) (string, error) {
	var v struct{ K string }
	_, err := toml.Decode("K = "+quoted, &v)
	return v.K, err
}

// RefuseHidden reports every secret whose value is Hidden: the text was printed for reading.
func RefuseHidden(t *Table) {
	for _, p := range t.doc.schema.secretSpans(t.doc.lines) {
		if strings.Contains(t.doc.text[p.from:p.to], Hidden) {
			t.doc.errs = append(t.doc.errs, Error{File: t.doc.file, Line: t.doc.lines.line(p.path), Key: p.key(),
				Reason: Hidden + " stands for a secret that was not printed",
				Hint:   "write the value; `hactl config export` prints the file with all values"})
		}
	}
}

// SecretKeys lists the keys of a struct that Properties never shows, or not entirely.
func SecretKeys(of any) (all []string) {
	t := reflect.TypeOf(of)
	for i := range t.NumField() {
		name, options, _ := strings.Cut(t.Field(i).Tag.Get("key"), ",")
		if slices.Contains(strings.Split(options, ","), "secret") {
			all = append(all, name)
		}
	}
	return all
}
