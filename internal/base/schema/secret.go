package schema

import (
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"hacluster/internal/base/secret"
	"hacluster/internal/base/textfile"
)

// Hidden is the placeholder that replaces a secret value in displayed text.
const Hidden = "********"

// stringSpan is the byte range of a string value in a TOML text, including its quotes.
type stringSpan struct {
	path     string // path in the lineIndex
	from, to int
}

// key returns the dotted key of the string, without array indices.
func (s stringSpan) key() string {
	parts := strings.Split(s.path, keySeparator)[1:]
	for i := range parts {
		parts[i], _, _ = strings.Cut(parts[i], indexSeparator)
	}
	return strings.Join(parts, ".")
}

// isSecret reports whether the key of a string is listed in s.Secret or s.Private, or is nested below such a key.
func (s *Schema) isSecret(span stringSpan) bool {
	key := span.key()
	covers := func(secretKey string) bool { return key == secretKey || strings.HasPrefix(key, secretKey+".") }
	return slices.ContainsFunc(s.Secret, covers) || slices.ContainsFunc(s.Private, covers)
}

func (s *Schema) secretSpans(index *lineIndex) []stringSpan {
	return slices.DeleteFunc(slices.Clone(index.spans), func(span stringSpan) bool { return !s.isSecret(span) })
}

// isAdminOnly applies s.IsAdminOnly to a string of text, and also returns the value of that string.
func (s *Schema) isAdminOnly(text string, p stringSpan) (value string, ok bool) {
	if s.IsAdminOnly == nil {
		return "", false
	}
	value, err := unquote(text[p.from:p.to])
	return value, err != nil || s.IsAdminOnly(p.key(), value, strings.HasSuffix(p.path, indexSeparator+"0"))
}

// placeholderSpans returns the strings in which Hide or Redact has left a placeholder.
func (s *Schema) placeholderSpans(text string, index *lineIndex) (spans []stringSpan) {
	for _, p := range index.spans {
		quoted := text[p.from:p.to]
		if quoted == `"`+Hidden+`"` || strings.Contains(quoted, Hidden) && s.isSecret(p) {
			spans = append(spans, p)
		}
	}
	return spans
}

// HasPlaceholders reports whether Hide or Redact has replaced a value in text.
func (s *Schema) HasPlaceholders(text string) bool {
	text = textfile.Decode(text)
	return len(s.placeholderSpans(text, indexLines(text))) > 0
}

// Hide replaces every secret in a valid TOML text with Hidden, and returns the number of values changed.
// Comments and layout are preserved.
func (s *Schema) Hide(text string) (shown string, hidden int) {
	text = textfile.Decode(text)
	var b strings.Builder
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

// Reveal undoes Hide by copying the secrets into text from the unmasked document from. A value stays hidden
// if from has no matching one.
func (s *Schema) Reveal(text, from string) string {
	text, from = textfile.Decode(text), textfile.Decode(from)
	known := map[string]string{}
	index := indexLines(from)
	names := index.tableNames(from)
	for _, p := range s.secretSpans(index) {
		known[pathByNames(names, p.path)] = from[p.from:p.to]
	}
	var b strings.Builder
	at := 0
	index = indexLines(text)
	names = index.tableNames(text)
	for _, p := range s.secretSpans(index) {
		value, ok := known[pathByNames(names, p.path)]
		if ok && s.mask(p, value) == text[p.from:p.to] {
			b.WriteString(text[at:p.from] + value)
			at = p.to
		}
	}
	b.WriteString(text[at:])
	return b.String()
}

// LocateBeforeReveal gives the errors about the result of Reveal the lines of the text that Reveal was given. A placeholder has
// one line, but a secret may have several.
func LocateBeforeReveal(err error, revealed, given string) error {
	revealed, given = textfile.Decode(revealed), textfile.Decode(given)
	after, before, all := indexLines(revealed).spans, indexLines(given).spans, Errors(err)
	if len(after) != len(before) || len(all) == 0 {
		return err
	}

	// Going backward, each correction leaves the lines above it as they are in revealed.
	for i, span := range slices.Backward(after) {
		added := strings.Count(revealed[span.from:span.to], "\n") - strings.Count(given[before[i].from:before[i].to], "\n")
		if added == 0 {
			continue
		}
		first := 1 + strings.Count(revealed[:span.from], "\n")
		for n, e := range all {
			if e.Line > first {
				all[n].Line = max(first, e.Line-added)
			}
		}
	}
	return joinErrors(all)
}

// tableNames returns the quoted value of the key "name" by the path of each table that has that key.
func (l *lineIndex) tableNames(text string) map[string]string {
	names := map[string]string{}
	for _, p := range l.spans {
		if table, ok := strings.CutSuffix(p.path, keySeparator+"name"); ok {
			names[table] = text[p.from:p.to]
		}
	}
	return names
}

// pathByNames replaces the array indices in path with the names of those tables, so that the path stays the
// same if the tables are reordered.
func pathByNames(names map[string]string, path string) string {
	var named strings.Builder
	for start := 0; start < len(path); {
		// A segment consists of a separator and a key or index.
		end := len(path)
		if n := strings.IndexAny(path[start+1:], keySeparator+indexSeparator); n >= 0 {
			end = start + 1 + n
		}
		segment := path[start:end]
		if name, ok := names[path[:end]]; ok && strings.HasPrefix(segment, indexSeparator) {
			segment = indexSeparator + name
		}
		named.WriteString(segment)
		start = end
	}
	return named.String()
}

// urlPasswordPattern matches the password of a URL, which ends at the last @ before the path.
var urlPasswordPattern = regexp.MustCompile(`(://[^:/?#@]*:)[^/?#]*@`)

// hostPlaceholderPattern matches a host such as {address}, which url.Parse would reject.
var hostPlaceholderPattern = regexp.MustCompile(`([/@])\{(\w+)\}`)

// parseURL is like url.Parse, but accepts a placeholder as the host.
func parseURL(raw string) (*url.URL, error) {
	return url.Parse(hostPlaceholderPattern.ReplaceAllString(raw, "$1$2"))
}

// mask returns the replacement for the quoted string at p. A string whose own key is in s.Secret is a URL, in
// which only the password and tokens are masked. Any other string is masked completely.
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
	return masked // The password cannot be located, because the URL contains TOML escapes.
}

// unquote decodes a quoted TOML string.
func unquote(quoted string) (string, error) {
	var v struct{ K string }
	_, err := toml.Decode("K = "+quoted, &v)
	return v.K, err
}

// RejectHiddenSecrets records an error for every secret in the file that contains the Hidden placeholder.
func (t *Table) RejectHiddenSecrets() {
	for _, p := range t.doc.schema.placeholderSpans(t.doc.text, t.doc.lines) {
		t.doc.errs = append(t.doc.errs, Error{File: t.doc.file, Line: t.doc.lines.line(p.path), Key: p.key(),
			Reason: Hidden + " is a placeholder for a hidden secret",
			Hint: "type this value again. A hidden value is kept only while the text around it and the names of its tables stay " +
				"the same. To see the hidden values, run `hactl config export`"})
	}
}

// Redact is like Hide, but for readers who are not administrators. It also hides what IsAdminOnly selects, and removes
// comments, which may contain anything. It returns the secrets, so that the caller can redact them in other texts.
func (s *Schema) Redact(text string) (shown string, values []string) {
	text = textfile.Decode(text)
	index := indexLines(text)
	var arguments []string
	var b strings.Builder
	at := 0
	for _, p := range index.spans {
		b.WriteString(stripComments(text[at:p.from]))
		quoted := text[p.from:p.to]
		if s.isSecret(p) {
			if masked := s.mask(p, quoted); masked != quoted {
				values = append(values, extractSecret(quoted))
				for _, part := range secret.Labeled(quoted) { // For example, a token in the query of a URL.
					if !slices.Contains(values, part) {
						values = append(values, part)
					}
				}
				quoted = masked
			}
		} else if value, ok := s.isAdminOnly(text, p); ok {
			arguments = append(arguments, value)
			quoted = `"` + Hidden + `"`
		}
		b.WriteString(quoted)
		at = p.to
	}
	b.WriteString(stripComments(text[at:]))
	shown = b.String()

	// An argument that the redacted text also contains, such as the name of a unit, is no secret.
	for _, value := range slices.Sorted(maps.Values(secret.InArguments(arguments))) {
		if !strings.Contains(shown, value) {
			values = append(values, value)
		}
	}
	return shown, slices.DeleteFunc(values, func(v string) bool { return v == "" })
}

// extractSecret returns the password if the quoted TOML string is a URL that has one, and otherwise the whole
// value.
func extractSecret(quoted string) string {
	value, err := unquote(quoted)
	if err != nil {
		return ""
	}
	if u, err := parseURL(value); err == nil {
		if password, ok := u.User.Password(); ok {
			return password
		}
	}
	return value
}

// stripComments removes the comments from a piece of TOML that contains no string values.
func stripComments(part string) string {
	lines := strings.SplitAfter(part, "\n")
	for i, l := range lines {
		if before, _, found := strings.Cut(l, "#"); found {
			lines[i] = strings.TrimRight(before, " \t")
			if strings.HasSuffix(l, "\n") {
				lines[i] += "\n"
			}
		}
	}
	return strings.Join(lines, "")
}
