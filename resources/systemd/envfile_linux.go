package systemd

import (
	"regexp"
	"strings"
)

// An environment file is no shell script: nothing is expanded, a value may contain blanks, "export" makes a line invalid, and
// a comment needs a line of its own. See EnvironmentFile= in systemd.exec(5).
var (
	// A value consists of quoted parts, followed by the rest of the line, in which quotes have no meaning.
	quotedPart      = `(?:'([^']*)'?|"((?:\\.|[^"\\])*)"?)[ \t]*`
	quotedPattern   = regexp.MustCompile(`(?s)` + quotedPart)
	envLinePattern  = regexp.MustCompile(`(?s)[#;][^\r\n]*|(?P<name>[^\s=][^=\r\n]*)(?:(?P<equals>=)[ \t]*(?P<quoted>(?:` + quotedPart + `)*)(?P<rest>(?:\\.|[^\\\r\n])*))?`)
	envNamePattern  = regexp.MustCompile(`^[A-Za-z_]\w*$`)
	unquotedEscapes = regexp.MustCompile(`(?s)\\\n|\\(.)`)
	quotedEscapes   = strings.NewReplacer("\\\n", "", `\\`, `\`, `\"`, `"`, `\$`, `$`, "\\`", "`")
)

// parseEnvironmentFile returns the variables that systemd takes from the content of an environment file.
func parseEnvironmentFile(content string) map[string]string {
	variables := map[string]string{}
	for _, match := range envLinePattern.FindAllStringSubmatch(content, -1) {
		group := func(name string) string { return match[envLinePattern.SubexpIndex(name)] }
		name := strings.TrimSpace(group("name"))
		if group("equals") == "" || !envNamePattern.MatchString(name) {
			continue
		}

		var value strings.Builder
		for _, part := range quotedPattern.FindAllStringSubmatch(group("quoted"), -1) {
			value.WriteString(part[1] + quotedEscapes.Replace(part[2]))
		}
		variables[name] = value.String() + unquotedEscapes.ReplaceAllString(strings.TrimRight(group("rest"), " \t"), "$1")
	}
	return variables
}
