package fence

import (
	"encoding/base64"
	"encoding/json"
	"html"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/base/proc"
	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
)

const (
	mask = "***"

	// maxOutput is the number of bytes kept from each output stream of an agent. In verbose mode, agents
	// print whole web pages.
	maxOutput = 256 << 10
	// maxSummaryLength is the number of characters of output that appear in reports and logs.
	maxSummaryLength = 300
)

// authorization matches the credentials of an HTTP request in the output of agents in verbose mode.
var authorization = regexp.MustCompile(
	`(?i)((?:authorization|cookie|x-auth-token|x-[a-z-]*token)["']?\s*[:=]\s*["']?)[^"'\r\n]+`)

// masker removes secrets from text. The zero value removes only well-known patterns, such as HTTP
// credentials.
type masker struct {
	replace *strings.Replacer
	longest int // length of the longest encoding of any secret, in bytes
}

// newMasker returns a masker for the parameters that have a sensitive name, contain a password, or were read from one of
// files.
func newMasker(p Params, files map[string]string) masker {
	var forms []string
	for name, value := range p {
		isSecret := secret.IsSensitiveName(name) || files[name] != "" || len(secret.Labeled(value)) > 0
		if !isSecret || value == "" {
			continue
		}
		forms = append(forms, encodingsOf(value)...)
		for _, user := range []string{p["username"], p["login"]} {
			forms = append(forms, base64.StdEncoding.EncodeToString([]byte(user+":"+value))) // HTTP Basic (RFC 7617)
		}
	}
	slices.SortFunc(forms, func(a, b string) int { return len(b) - len(a) }) // The replacer uses the first match.
	var pairs []string
	for _, f := range forms {
		pairs = append(pairs, f, mask)
	}
	m := masker{}
	if len(forms) > 0 {
		m.replace = strings.NewReplacer(pairs...)
		m.longest = len(forms[0])
	}
	return m
}

// encodingsOf returns the forms in which fence agents are known to print a value.
func encodingsOf(value string) []string {
	quoted, _ := json.Marshal(value) // Marshaling a string cannot fail.
	return []string{
		value,
		url.QueryEscape(value),
		url.PathEscape(value),
		html.EscapeString(value),
		string(quoted[1 : len(quoted)-1]),
		base64.StdEncoding.EncodeToString([]byte(value)),
		base64.URLEncoding.EncodeToString([]byte(value)),
		strings.ReplaceAll(value, "'", `'"'"'`), // shell quoting
		strings.ReplaceAll(value, "'", `\'`),
		strings.ReplaceAll(value, `\`, `\\`),
	}
}

func (m masker) redact(s string) string {
	if m.replace != nil {
		s = m.replace.Replace(s)
	}
	return authorization.ReplaceAllString(secret.Redact(s), "${1}"+mask)
}

// summarize returns the end of the agent's output on one line, with secrets masked.
func (m masker) summarize(outputs ...*proc.HeadBuffer) string {
	var words []string
	for _, o := range outputs {
		text, cut := o.Text()
		if cut && m.longest > 0 {
			text = text[:max(0, len(text)-m.longest)] // A truncated secret would not be recognized.
		}
		words = append(words, m.redact(text))
	}
	line := []rune(text.OneLine(strings.Join(words, " ")))
	if len(line) > maxSummaryLength {
		return "..." + string(line[len(line)-maxSummaryLength+3:])
	}
	return string(line)
}
