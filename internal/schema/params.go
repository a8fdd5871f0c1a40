package schema

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"hacluster/internal/secret"
)

// paramNamePattern is what agents call their parameters.
var paramNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)

// Params reads the parameters of an agent: strings, whole numbers and booleans. The agent gets all of them as text.
// What must not be shown belongs into a file, for which folder is an example.
func Params(t *Table, exampleDir string) map[string]string {
	params := map[string]string{}
	for _, name := range t.Keys() {
		var value string
		switch v := t.Value(name).(type) {
		case string:
			value = v
		case int64:
			value = strconv.FormatInt(v, 10)
		case bool:
			value = map[bool]string{true: "1", false: "0"}[v]
		default:
			t.Errorf(name, `write a string, a whole number, true or false`, "%s is none of them", FormatValue(v))
			continue
		}
		switch {
		case !paramNamePattern.MatchString(name):
			t.Errorf(name, "use the names that the agent's metadata lists", "%s is not the name of a parameter", FormatValue(name))
		case strings.ContainsAny(value, "\n\r\x00"):
			t.Errorf(name, "remove it", "the value contains a line break or NUL, which would begin another option")
		case secret.IsSensitiveName(name):
			hint := fmt.Sprintf("write the value into a file on every node, for its owner only, "+
				"and name it by secrets = { %s = \"%s/%[1]s\" }", name, exampleDir)
			t.Errorf(name, hint, "this file is shown and copied to all nodes in clear text")
		default:
			params[name] = value
		}
	}
	if len(params) == 0 {
		return nil
	}
	return params
}

// ValidateSecretParam checks a parameter of an agent whose value is in a file.
func ValidateSecretParam(name, path string) (reason, hint string) {
	switch {
	case !paramNamePattern.MatchString(name):
		return FormatValue(name) + " is not the name of a parameter", "use the names that the agent's metadata lists"
	case !IsAbs(path):
		return FormatValue(path) + " is not an absolute path", "write the whole path of a file whose first line is the secret"
	}
	return "", ""
}
