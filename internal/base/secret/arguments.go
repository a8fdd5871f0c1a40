package secret

import (
	"regexp"
	"slices"
	"strconv"
	"strings"
)

// shellWord matches a value in a shell command, with or without quotes.
const shellWord = `("[^"]*"|'[^']*'|[^\s"']+)`

// labelPatterns match a secret by what precedes it. The only group of each pattern is the secret.
var labelPatterns = []*regexp.Regexp{
	regexp.MustCompile(`(?i)(?:` + secretNames + `|(?:\b|_)(?:pass|pwd?|key|auth|sig))["']?\s*[=:]\s*` + shellWord),
	regexp.MustCompile(`(?i)(?:^|\s)-[\w-]*(?:` + secretNames + `|pass|pw|key|auth)\s+` + shellWord),
	regexp.MustCompile(`(?:^|\s)(?:-[pP]\s*|-[awC]\s+)` + shellWord),         // mysql, ipmitool, redis-cli, ldapsearch, check_snmp
	regexp.MustCompile(`(?:^|\s)(?:-u|--user)[\s=]*["']?[^\s:]*:([^\s"']+)`), // curl
	regexp.MustCompile(`(?i)\b(?:bearer|basic)\s+([^\s"']+)`),
	regexp.MustCompile(`://[^/\s:@]*:([^/\s]+)@`),
}

var (
	// ordinaryWordPattern matches a lowercase word or an option, a host or file name, and an IPv4 address or prefix.
	ordinaryWordPattern = regexp.MustCompile(`^([a-z_-]+|[a-z0-9_-]+(\.[a-z0-9_-]+)+([:/]\d+)?)$`)
	// pathPattern matches the beginning of an absolute path on Linux or Windows.
	pathPattern = regexp.MustCompile(`^(/[a-z]+(/|$)|[A-Za-z]:\\)`)
)

// Labeled returns the values in a command line or URL that follow a label such as "--password", "-p" or "token=".
func Labeled(text string) (values []string) {
	for _, pattern := range labelPatterns {
		for _, match := range pattern.FindAllStringSubmatch(text, -1) {
			value := strings.Trim(match[1], `"'`)
			values = append(values, value)

			// A separator may be part of the password, or may end it.
			if end := strings.IndexAny(value, "&,;"); end > 0 {
				values = append(values, value[:end])
			}
		}
	}
	return values
}

// InArguments returns the possible passwords in the arguments of a program, for RedactKnown. Each has a name such as
// "arg2", after the position of its argument.
//
// The result is for masking text that repeats an argument, such as the program's output. It leaves out short values,
// paths, and ordinary words without a label, because that text would be useless without them. Never use it to decide
// which arguments may be shown.
func InArguments(args []string) map[string]string {
	found := map[string]string{}
	for i, arg := range args {
		values := Labeled(arg)

		// The label may be the previous argument.
		const placeholder = "\x00"
		if i > 0 && slices.Contains(Labeled(args[i-1]+" "+placeholder), placeholder) {
			values = append(values, arg)
		}
		if _, password, ok := strings.Cut(arg, ":"); ok && i > 0 && (args[i-1] == "-u" || args[i-1] == "--user") {
			values = append(values, password)
		}

		value := arg
		if _, optionValue, ok := strings.Cut(arg, "="); ok && strings.HasPrefix(arg, "-") {
			value = optionValue
		}
		if !ordinaryWordPattern.MatchString(value) {
			values = append(values, value)
		}

		values = slices.DeleteFunc(values, func(v string) bool { return len(v) < MinRedactLength || pathPattern.MatchString(v) })
		for n, v := range slices.Compact(values) {
			name := "arg" + strconv.Itoa(i+1)
			if n > 0 {
				name += "_" + strconv.Itoa(n+1)
			}
			found[name] = v
		}
	}
	return found
}
