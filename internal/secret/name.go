package secret

import (
	"cmp"
	"maps"
	"regexp"
	"slices"
	"strings"
)

const secretNames = `pass(?:w(?:or)?d|phrase)|\bpwd\b|(?:key|store)pass\b|secret|token|cookie|credential|` +
	`(?:api|access|private|signing|encryption|master)[._-]?key`

var (
	// namePattern matches the parameters of agents and the settings of Tomcat whose values are secret.
	namePattern = regexp.MustCompile(`(?i)` + secretNames + `|community|hexadecimal_kg|^key_value$`)
	// assignmentPattern matches such a name in a text with its value: name=value, name: value, name="value". Without quotes the value
	// ends with the word, because a password may contain a comma.
	assignmentPattern = regexp.MustCompile(`(?i)([\w.-]*(?:` + secretNames + `|jsessionid|[._-]pass\b)[\w.-]*` +
		`(?:["']?\s*=\s*|["']\s*:\s*|:\s+))(?:(")(?:\\.|[^"\\\n])*|(')(?:\\.|[^'\\\n])*|[^\s"']\S*)`)
	xmlElementPattern  = regexp.MustCompile(`(?i)(<[^<>\n]*(?:` + secretNames + `)[^<>\n]*>)[^<>\n]+(</)`) // <password>value</password>
	authHeaderPattern  = regexp.MustCompile(`(?i)(authorization["']?\s*[:=]\s*["'\[]?\w+\s+)[^\s"',;\]]+`)
	urlPasswordPattern = regexp.MustCompile(`(://[^/\s:@]*:|jdbc:oracle:\w+:\w+/)[^/\s]+@`)
	// queryParamPattern is one of the query of a URL, which may stand in quotes.
	queryParamPattern = regexp.MustCompile(`[?&](?:amp;)?[\w.-]+=[^&#"']+`)
	// queryNamePattern matches names that mean a secret there, and are too common for that elsewhere.
	queryNamePattern = regexp.MustCompile(`(?i)^(amp;)?(key|auth|pass|sig|signature)$`)
	queryPattern     = regexp.MustCompile(`\?\S+`)
)

// IsSensitiveQueryParam is Named for a parameter of a URL.
func IsSensitiveQueryParam(name string) bool {
	return IsSensitiveName(name) || queryNamePattern.MatchString(name)
}

// RedactQuery replaces the values of those parameters of a URL that have the name of a secret, as ?token=.
func RedactQuery(url, replacement string) string {
	return queryParamPattern.ReplaceAllStringFunc(url, func(p string) string {
		if name, _, _ := strings.Cut(p, "="); IsSensitiveQueryParam(name[1:]) {
			return name + "=" + replacement
		}
		return p
	})
}

// Redact hides what looks like a secret in a text of unknown form: values with such a name, and passwords in addresses.
func Redact(text string) string {
	text = xmlElementPattern.ReplaceAllString(assignmentPattern.ReplaceAllString(text, "${1}${2}${3}(hidden)"), "${1}(hidden)${2}")
	text = queryPattern.ReplaceAllStringFunc(text, func(q string) string { return RedactQuery(q, "(hidden)") })
	return urlPasswordPattern.ReplaceAllString(authHeaderPattern.ReplaceAllString(text, "${1}(hidden)"), "${1}(hidden)@")
}

// IsSensitiveName reports whether the value of a parameter must not be shown: a password, token or key. Names of files and of
// scripts that print a password are shown, because a fault in them cannot be found otherwise.
func IsSensitiveName(name string) bool {
	return namePattern.MatchString(name) && !strings.HasSuffix(name, "_script") && !strings.HasSuffix(name, "_file") &&
		!strings.HasSuffix(name, "_path")
}

// MinRedactLength is the length from which a value is searched for in other texts only because it may be a secret. A shorter one
// would be found everywhere: "1", "on", "false".
const MinRedactLength = 6

// RedactKnown puts the names of known secrets in their place: $NAME. Of two that begin alike the longer one counts.
// The lines of a secret are replaced on their own as well, because a program may print them with other spaces.
func RedactKnown(text string, secrets map[string]string) string {
	names := slices.SortedFunc(maps.Keys(secrets), func(a, b string) int {
		return cmp.Or(len(secrets[b])-len(secrets[a]), strings.Compare(a, b))
	})
	var pairs []string
	for _, name := range names {
		if secrets[name] != "" {
			pairs = append(pairs, secrets[name], "$"+name)
		}
	}
	for _, name := range names {
		for line := range strings.Lines(secrets[name]) {
			if line = strings.TrimSpace(line); len(line) >= MinRedactLength {
				pairs = append(pairs, line, "$"+name)
			}
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}
