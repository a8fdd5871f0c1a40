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

const (
	// abbreviatedNames matches an abbreviation of "password" as a word of a name, as in db.pw, dbPass and dbpwd. "bypass" and
	// "passive" do not match.
	abbreviatedNames = `(?:\b|_|-D|db)(?:pass|pwd?|ps+wd?|passcode|creds?)(?:\b|[_\d])|(?-i:[a-z\d](?:Pass|PASS|P[wW][dD]?|Ps+wd?|Creds?)(?:\b|[A-Z_\d]))`
	// propertyName matches more names for a Java system property. Tomcat logs all of them at each start, and a value that
	// is hidden without need costs little.
	propertyName = `-D[\w.\[\]-]*(?:(?:` + secretNames + `|pass|pw|psw|cred)[\w.-]*|key|[._-]pin|(?-i:Pin)|auth|salt)=`
)

var (
	// namePattern matches the names of OCF agent parameters, fence agent parameters and Tomcat settings that
	// hold secrets.
	namePattern = regexp.MustCompile(`(?i)` + secretNames + `|community|hexadecimal_kg|^key_value$`)
	// assignmentPattern matches a sensitive name and its value: name=value, name: value or name="value". An
	// unquoted value extends to the next whitespace, because a password may contain a comma.
	assignmentPattern = regexp.MustCompile(`(?i)(` + propertyName + `|[\w.-]*(?:` + secretNames + `|jsessionid|` + abbreviatedNames + `)[\w.-]*` +
		`(?:["']?\s*=\s*|["']\s*:\s*|:\s+))(?:(")(?:\\.|[^"\\\n])*|(')(?:\\.|[^'\\\n])*|[^\s"']\S*)`)
	// loggedArgumentPattern matches Tomcat's "Command line argument: -Dname=value" in any language. The value may have spaces.
	loggedArgumentPattern = regexp.MustCompile(`(?i)([:：] *` + propertyName + `)[^\r\n]+`)
	// quotedArgumentPattern matches such an argument in quotes, and bracedValuePattern a value in the braces of a JDBC URL.
	quotedArgumentPattern = regexp.MustCompile(`(?i)(["']` + propertyName + `)[^"'\r\n]+`)
	bracedValuePattern    = regexp.MustCompile(`(?i)((?:` + secretNames + `)=)\{(?:\}\}|[^}\r\n])*\}`)
	// entityPattern matches the errors of Java's XML parser about an ampersand, which quote the rest of a password.
	entityPattern = regexp.MustCompile(`(\b(?:entity|Entity|Entität) ")[^"\r\n]+`)
	// digesterPattern matches Tomcat's warning "Match [Server/Service] failed to set property [name] to [value]" in any language.
	// Every value is hidden, because the warning is usually about a misspelled name.
	digesterPattern = regexp.MustCompile(`(\[(?:Server|Context|tomcat-users)[\w/]*\][^\[\n]{1,40}\[[\w.:-]+\][^\[\n]{1,8}\[)[^\r\n]*(\])`)
	// settingPattern matches a sensitive name and its value in the other messages about a property that could not be set:
	// "[password] to [value]", and "'password' to 'value'" before Tomcat 9.
	settingPattern = regexp.MustCompile(`(?i)([\['][\w.:-]*(?:` + secretNames + `|` + abbreviatedNames + `)[\w.-]*[\]'][^\['\n]{1,8}[\['])[^\r\n]*([\]'])`)

	xmlElementPattern   = regexp.MustCompile(`(?i)(<[^<>\n]*(?:` + secretNames + `)[^<>\n]*>)[^<>\n]+(</)`) // <password>value</password>
	cookieHeaderPattern = regexp.MustCompile(`(?i)(\bcookie:[ \t]*)[^\s;]+(?:;[ \t]*[^\s;=]+=[^\s;]*)+`)    // several cookies
	authHeaderPattern   = regexp.MustCompile(`(?i)(authorization["']?\s*[:=]\s*["'\[]?\w+\s+)[^\s"',;\]]+`)
	urlPasswordPattern  = regexp.MustCompile(`(://[^/\s:@]*:|jdbc:oracle:\w+:\w+/)(?:[^/\s]+|[^/\s]*[^\d/\s][^/\s]*/\S*)@`)
	// queryParamPattern matches one query parameter of a URL that may be enclosed in quotes.
	queryParamPattern = regexp.MustCompile(`[?&](?:amp;)?[\w.-]+=[^&#"']+`)
	// queryNamePattern matches names that indicate a secret in a URL query, but are too common elsewhere.
	queryNamePattern = regexp.MustCompile(`(?i)^(amp;)?(key|auth|pass|sig|signature)$`)
	queryPattern     = regexp.MustCompile(`\?\S+`)
)

// IsSensitiveQueryParam reports whether the value of a URL query parameter must be hidden.
func IsSensitiveQueryParam(name string) bool {
	return IsSensitiveName(name) || queryNamePattern.MatchString(name)
}

// RedactQuery replaces the values of sensitive query parameters, such as "token", in a URL.
func RedactQuery(url, replacement string) string {
	return queryParamPattern.ReplaceAllStringFunc(url, func(p string) string {
		if name, _, _ := strings.Cut(p, "="); IsSensitiveQueryParam(name[1:]) {
			return name + "=" + replacement
		}
		return p
	})
}

// Redact hides likely secrets in free-form text: values with sensitive names, authorization headers and
// passwords in URLs.
func Redact(text string) string {
	text = cookieHeaderPattern.ReplaceAllString(text, "${1}(hidden)")
	text = loggedArgumentPattern.ReplaceAllString(text, "${1}(hidden)")
	text = quotedArgumentPattern.ReplaceAllString(text, "${1}(hidden)")
	text = bracedValuePattern.ReplaceAllString(text, "${1}(hidden)")
	text = entityPattern.ReplaceAllString(text, "${1}(hidden)")
	text = digesterPattern.ReplaceAllString(text, "${1}(hidden)${2}")
	text = settingPattern.ReplaceAllString(text, "${1}(hidden)${2}")
	text = assignmentPattern.ReplaceAllString(text, "${1}${2}${3}(hidden)")
	text = xmlElementPattern.ReplaceAllString(text, "${1}(hidden)${2}")
	text = queryPattern.ReplaceAllStringFunc(text, func(query string) string { return RedactQuery(query, "(hidden)") })
	text = authHeaderPattern.ReplaceAllString(text, "${1}(hidden)")
	return urlPasswordPattern.ReplaceAllString(text, "${1}(hidden)@")
}

// IsSensitiveName reports whether a parameter holds a password, token or key. Parameters that name a file or
// script are not sensitive, because users need to see them to find a mistake.
func IsSensitiveName(name string) bool {
	isPath := strings.HasSuffix(name, "_script") || strings.HasSuffix(name, "_file") || strings.HasSuffix(name, "_path")
	return namePattern.MatchString(name) && !isPath
}

// MinRedactLength is the minimum length in bytes at which a possible secret is redacted from other text.
// Shorter values, such as "1", "on" or "false", would match everywhere.
const MinRedactLength = 6

// RedactKnown replaces each value of secrets with "$" and its name. If one value is a prefix of another, the
// longer one wins. The lines of a value are also replaced individually, because a program may print them with
// different whitespace.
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
			line = strings.TrimSpace(line)
			if len(line) >= MinRedactLength {
				pairs = append(pairs, line, "$"+name)
			}
		}
	}
	return strings.NewReplacer(pairs...).Replace(text)
}

// These patterns match join tokens and PEM keys. In a log, a key may be interleaved with other text or lack
// its end marker. An attacker can also cause "-----BEGIN" to be logged, so only the base64 lines of a block
// are redacted.
var (
	tokenPattern = regexp.MustCompile(`had2\.[0-9a-f]+\.[0-9a-f]+|had2-setup:[\w:,.-]+`)
	pemBlock     = regexp.MustCompile(`(?s)-----BEGIN.*?(-----END|$)`)
	pemLine      = regexp.MustCompile(`[A-Za-z0-9+/]{20,}=*|[A-Za-z0-9+/=]+(\s|\\+[rn])*-----END`)
)

// RedactKeys replaces join tokens and the content of PEM blocks.
func RedactKeys(text, replacement string) string {
	return pemBlock.ReplaceAllStringFunc(tokenPattern.ReplaceAllString(text, replacement), func(block string) string {
		return pemLine.ReplaceAllString(block, replacement)
	})
}

var (
	// sessionIDPattern also matches a memory address with its prefix, so that the locks in a thread dump can be left alone.
	sessionIDPattern = regexp.MustCompile(`0x[0-9A-Fa-f]{16}\b|[0-9A-F]{16,}`)
	// loggedOptionPattern matches Tomcat's "Command line argument: -Dname=value" in any language, whose value may have spaces.
	// optionPattern matches an option in a command line. The first group of both is all but the value, and the second is the name.
	loggedOptionPattern = regexp.MustCompile(`([:：] *-(?:D|javaagent:)([^\s=]+)=)[^\r\n]+`)
	optionPattern       = regexp.MustCompile(`(\B-(?:D|javaagent:)([^\s=]+)=)(?:"[^"\r\n]*"|'[^'\r\n]*'|\S)+`)
)

// tomcatProperties are the system properties that Tomcat's own scripts and packages set.
var tomcatProperties = []string{"catalina.base", "catalina.home", "ignore.endorsed.dirs", "java.awt.headless", "java.endorsed.dirs",
	"java.io.tmpdir", "java.protocol.handler.pkgs", "java.security.policy", "java.util.logging.config.file", "java.util.logging.manager",
	"jdk.tls.ephemeralDHKeySize", "org.apache.catalina.security.SecurityListener.UMASK", "sun.io.useCanonCaches"}

// RedactJavaLog hides the secrets in the log of a Java service that no name gives away: Tomcat's session IDs, with which a
// reader could take over a login, and the values of all system properties other than Tomcat's own. It complements Redact.
func RedactJavaLog(text string) string {
	for _, pattern := range []*regexp.Regexp{loggedOptionPattern, optionPattern} {
		text = pattern.ReplaceAllStringFunc(text, func(option string) string {
			if match := pattern.FindStringSubmatch(option); !slices.Contains(tomcatProperties, match[2]) {
				return match[1] + "(hidden)"
			}
			return option
		})
	}
	return sessionIDPattern.ReplaceAllStringFunc(text, func(id string) string {
		if strings.HasPrefix(id, "0x") {
			return id
		}
		return "(hidden)"
	})
}
