package schema

import (
	"fmt"
	"net/netip"
	"regexp"
	"strconv"
	"strings"
	"time"

	"hacluster/internal/base/secret"
	"hacluster/internal/base/text"
)

// Positive is the lower limit for Table.Duration that accepts any duration above zero.
const Positive = time.Nanosecond

// maxDuration caps configured durations so that their multiples do not overflow. Anything longer means
// "never" in practice.
const maxDuration = 365 * 24 * time.Hour

var commandExample = text.Local.Choose(`["/usr/local/bin/program", "argument"]`, `['C:\Tools\program.exe', "argument"]`)

const (
	paramNameHint    = "use a parameter name from the agent's metadata"
	absolutePathHint = "use the full path, which must be the same on every node"
)

// IsAbs reports whether path is absolute on Linux or on Windows. A file may be validated on one system and
// used on the other.
func IsAbs(path string) bool {
	drive := len(path) > 2 && path[1] == ':' && (path[2] == '\\' || path[2] == '/')
	return drive || strings.HasPrefix(path, "/") || strings.HasPrefix(path, `\\`)
}

// AbsolutePath reads an optional path, which must be absolute so that it means the same on every node.
func (t *Table) AbsolutePath(key string) string {
	path := t.Str(key, "")
	isValidString := t.values[key] == path // Otherwise the key is missing, or Str has recorded an error.
	if isValidString && !IsAbs(path) {
		t.Errorf(key, absolutePathHint, "%s is not an absolute path", FormatValue(path))
	}
	return path
}

// RequiredCommand is like Command, but records an error if the key is missing.
func (t *Table) RequiredCommand(key string) []string {
	if !t.Has(key) {
		t.Errorf(key, "example: "+commandExample, "this key is required")
		return nil
	}
	return t.Command(key)
}

// RequiredEnum is like Enum for a required key. It returns "" if the key is missing or invalid. The choices
// are appended to hint.
func RequiredEnum[S ~string](t *Table, key, hint string, words []S) S {
	if !t.Has(key) {
		t.Errorf(key, hint+FormatChoices(words), "this key is required")
		return ""
	}
	return Enum(t, key, "", words)
}

// unitPattern matches a unit name with its type suffix, as defined in systemd.unit(5).
var unitPattern = regexp.MustCompile(
	`^[A-Za-z0-9:_.\\@-]+\.(service|socket|target|mount|scope|slice|timer|path|device|swap|automount)$`)

// Unit reads the name of a systemd unit. Like systemctl, it appends ".service" to a name without a suffix.
// The key is required if def is empty.
func (t *Table) Unit(key, def string) string {
	if !t.Has(key) && def != "" {
		return def
	}
	unit, ok := t.RequiredStr(key, text.Local.Choose(`set it to the name of the systemd unit, such as "tomcat10.service"`,
		`set it to the name of the service, such as "Tomcat10"`))
	if !ok {
		return ""
	}
	if !unitPattern.MatchString(unit) && unitPattern.MatchString(unit+".service") {
		unit += ".service"
	}
	if !unitPattern.MatchString(unit) {
		t.Errorf(key, text.Local.Choose(`example: "tomcat10.service"`, `example: "Tomcat10"`),
			"%s is not a valid %s name", FormatValue(unit), text.Local.Choose("systemd unit", "unit"))
	} else if name, suffix, template := strings.Cut(unit, "@."); template {
		t.Errorf(key, fmt.Sprintf("use an instance of the template, such as %q", name+"@1."+suffix),
			"%s is a template unit, which cannot be started", FormatValue(unit))
	}
	return unit
}

// hostPattern matches an RFC 1123 host name with an optional trailing dot.
var hostPattern = regexp.MustCompile(
	`^[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?(\.[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?)*\.?$`)

// Host reads an IP address or a host name.
func (t *Table) Host(key, def string) string {
	host := t.Str(key, def)
	if !t.Has(key) {
		return host
	}
	if reason, hint := ValidateHost(host); reason != "" {
		if _, err := netip.ParseAddrPort(host); err == nil {
			hint = `remove the port, and set it with the key "port"`
		}
		t.Errorf(key, hint, "%q %s", host, reason)
	}
	return host
}

// ValidateHost returns a reason and a hint if s is not the IP address or host name of a single machine. It
// returns empty strings if s is valid.
func ValidateHost(s string) (reason, hint string) {
	ip, err := netip.ParseAddr(s)
	switch {
	case err == nil && (ip.IsUnspecified() || ip.IsMulticast()):
		return "is not the address of a single machine", "use an address that is assigned to a network interface"
	case err == nil:
		return "", ""
	}
	if _, err := netip.ParseAddrPort(s); err == nil {
		return "includes a port", `remove the port, and set it with the key "port"`
	}
	if _, err := netip.ParsePrefix(s); err == nil {
		return "includes a prefix length", "remove the prefix length"
	}
	digits := strings.Trim(s, "0123456789.") == ""
	if digits || len(s) > 253 || !hostPattern.MatchString(s) {
		return "is neither an IP address nor a host name", `example: "10.0.0.11" or "tomcat1.example.org"`
	}
	return "", ""
}

var namePattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// IsName reports whether s can name a cluster, node, group, resource or probe. It must be a DNS label, because names
// become host names in certificates, address labels and cgroup names.
func IsName(s string) bool { return namePattern.MatchString(s) }

// paramNamePattern matches the parameter names of OCF agents and fence agents.
var paramNamePattern = regexp.MustCompile(`^[A-Za-z0-9][A-Za-z0-9_.-]*$`)

// Params reads the table as the parameters of an OCF agent or fence agent, and converts integers and booleans
// to strings. It rejects parameters that look like secrets, and suggests a file in exampleDir instead.
func (t *Table) Params(exampleDir string) map[string]string {
	params := map[string]string{}
	for _, name := range t.Keys() {
		var value string
		switch v := t.Value(name).(type) {
		case string:
			value = v
		case int64:
			value = strconv.FormatInt(v, 10)
		case bool:
			value = "0"
			if v {
				value = "1"
			}
		default:
			t.Errorf(name, "use a string, an integer, true or false", "the value cannot be %s", FormatValue(v))
			continue
		}
		switch {
		case !paramNamePattern.MatchString(name):
			t.Errorf(name, paramNameHint, "%s is not a valid parameter name", FormatValue(name))
		case strings.ContainsAny(value, "\n\r\x00"):
			t.Errorf(name, "remove the character", "the value contains a line break or a NUL character")
		case secret.IsSensitiveName(name):
			hint := fmt.Sprintf("store the value on every node in a file that only its owner can read, "+
				"and set secrets = { %s = \"%s/%[1]s\" }", name, exampleDir)
			t.Errorf(name, hint, "secrets are not allowed in this file, which is copied to all nodes in clear text")
		default:
			params[name] = value
		}
	}
	if len(params) == 0 {
		return nil
	}
	return params
}

// ValidateSecretParam validates an agent parameter whose value is stored in the file at path. It returns
// empty strings if the parameter is valid, and can be passed to Table.StringMap.
func ValidateSecretParam(name, path string) (reason, hint string) {
	switch {
	case !paramNamePattern.MatchString(name):
		return FormatValue(name) + " is not a valid parameter name", paramNameHint
	case !IsAbs(path):
		return FormatValue(path) + " is not an absolute path", "use the full path of a file whose first line is the secret"
	}
	return "", ""
}
