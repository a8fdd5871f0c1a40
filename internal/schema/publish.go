package schema

import (
	"slices"
	"strings"
)

// Publish is Hide for readers outside of the cluster. It also leaves out the comments, because nobody knows what they
// contain. It returns the values that it has hidden, to be searched for in other texts.
func (s *Schema) Publish(text string) (shown string, values []string) {
	text = strings.TrimPrefix(text, "\ufeff")
	index := indexLines(text)
	hidden := s.secrets(index)
	var b strings.Builder
	at := 0
	for _, p := range index.texts {
		b.WriteString(uncommented(text[at:p.from]))
		quoted := text[p.from:p.to]
		if slices.Contains(hidden, p) {
			if masked := s.hide(p, quoted); masked != quoted {
				values, quoted = append(values, secretIn(quoted)), masked
			}
		}
		b.WriteString(quoted)
		at = p.to
	}
	b.WriteString(uncommented(text[at:]))
	return b.String(), slices.DeleteFunc(values, func(v string) bool { return v == "" })
}

// secretIn returns the password of a URL, or the whole value.
func secretIn(quoted string) string {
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

// uncommented removes the comments from a part of a text that has no strings.
func uncommented(part string) string {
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
