package schema

import (
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"hacluster/internal/secret"
)

// paramName is what agents call their parameters.
var paramName = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)

// Params reads the parameters of an agent: strings, whole numbers and booleans. The agent gets all of them as text.
// What must not be shown belongs into a file, for which folder is an example.
func Params(t *Table, folder string) map[string]string {
	params := map[string]string{}
	for _, name := range t.Names() {
		var value string
		switch v := t.Value(name).(type) {
		case string:
			value = v
		case int64:
			value = strconv.FormatInt(v, 10)
		case bool:
			value = map[bool]string{true: "1", false: "0"}[v]
		default:
			t.Fault(name, `write a string, a whole number, true or false`, "%s is none of them", Show(v))
			continue
		}
		switch {
		case !paramName.MatchString(name):
			t.Fault(name, "use the names that the agent's metadata lists", "%s is not the name of a parameter", Show(name))
		case strings.ContainsAny(value, "\n\r\x00"):
			t.Fault(name, "remove it", "the value contains a line break or NUL, which would begin another option")
		case secret.IsSensitiveName(name):
			hint := fmt.Sprintf("write the value into a file on every node, for its owner only, "+
				"and name it by secrets = { %s = \"%s/%[1]s\" }", name, folder)
			t.Fault(name, hint, "this file is shown and copied to all nodes in clear text")
		default:
			params[name] = value
		}
	}
	if len(params) == 0 {
		return nil
	}
	return params
}

// SecretParam checks a parameter of an agent whose value is in a file.
func SecretParam(name, path string) (reason, hint string) {
	switch {
	case !paramName.MatchString(name):
		return Show(name) + " is not the name of a parameter", "use the names that the agent's metadata lists"
	case !IsAbs(path):
		return Show(path) + " is not an absolute path", "write the whole path of a file whose first line is the secret"
	}
	return "", ""
}
