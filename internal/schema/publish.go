package schema

import (
	"slices"
	"strings"
)

// Redact is Hide for readers outside of the cluster. It also leaves out the comments, because nobody knows what they
// contain. It returns the values that it has hidden, to be searched for in other texts.
func (s *Schema) Redact(text string) (shown string, values []string) {
	text = strings.TrimPrefix(text, "\ufeff")
	index := indexLines(text)
	hidden := s.secretSpans(index)
	var b strings.Builder
	at := 0
	for _, p := range index.spans {
		b.WriteString(stripComments(text[at:p.from]))
		quoted := text[p.from:p.to]
		if slices.Contains(hidden, p) {
			if masked := s.mask(p, quoted); masked != quoted {
				values, quoted = append(values, extractSecret(quoted)), masked
			}
		}
		b.WriteString(quoted)
		at = p.to
	}
	b.WriteString(stripComments(text[at:]))
	return b.String(), slices.DeleteFunc(values, func(v string) bool { return v == "" })
}

// extractSecret returns the password of a URL, or the whole value.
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

// stripComments removes the comments from a part of a text that has no strings.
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
