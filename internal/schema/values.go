package schema

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"time"
)

// Positive is the shortest duration that is not zero, for Table.Duration.
const Positive = time.Nanosecond

// maxDuration is what longer durations count as. Who writes one means "never", and multiples of it must not overflow.
const maxDuration = 365 * 24 * time.Hour

const (
	commandExample   = `["/usr/local/bin/program", "argument"]`
	absolutePathHint = "write the whole path: the file is the same on every node, the working directory is not"
)

// IsAbs reports whether a path is absolute on either operating system: a file may be checked on one and used on the
// other.
func IsAbs(path string) bool {
	drive := len(path) > 2 && path[1] == ':' && (path[2] == '\\' || path[2] == '/')
	return drive || strings.HasPrefix(path, "/") || strings.HasPrefix(path, `\\`)
}

// Absolute reads a path that must mean the same on every node.
func Absolute(t *Table, key string) string {
	path := t.Str(key, "")
	if t.Has(key) && t.values[key] == path && !IsAbs(path) {
		t.Errorf(key, absolutePathHint, "%s is not an absolute path", FormatValue(path))
	}
	return path
}

// RequiredCommand reads a command that must exist.
func RequiredCommand(t *Table, key string) []string {
	if !t.Has(key) {
		t.Errorf(key, "write it like "+commandExample, "is missing")
		return nil
	}
	return t.Command(key)
}

// RequiredEnum is Enum for a required key; it returns S("") when the key is missing or wrong.
func RequiredEnum[S ~string](t *Table, key, hint string, words []S) S {
	if !t.Has(key) {
		t.Errorf(key, hint+FormatChoices(words), "is missing")
		return ""
	}
	return Enum(t, key, "", words)
}

// unitPattern is systemd.unit(5): the characters of a unit name, with a suffix for the type.
var unitPattern = regexp.MustCompile(
	`^[A-Za-z0-9:_.\\@-]+\.(service|socket|target|mount|scope|slice|timer|path|device|swap|automount)$`)

// Unit reads the name of a systemd unit; without a suffix it is a service, as for systemctl. An empty default makes it
// required.
func Unit(t *Table, key, def string) string {
	if !t.Has(key) && def != "" {
		return def
	}
	unit, ok := t.RequiredStr(key, `name the systemd unit, like "tomcat10.service"`)
	if !ok {
		return ""
	}
	if !unitPattern.MatchString(unit) && unitPattern.MatchString(unit+".service") {
		unit += ".service"
	}
	if !unitPattern.MatchString(unit) {
		t.Errorf(key, `write it like "tomcat10.service"`, "%s is not a systemd unit", FormatValue(unit))
	} else if name, suffix, template := strings.Cut(unit, "@."); template {
		t.Errorf(key, fmt.Sprintf("name one instance of it, like %q", name+"@1."+suffix),
			"%s is a template, which cannot be started", FormatValue(unit))
	}
	return unit
}

// hostPattern is an RFC 1123 host name, also with a dot at the end.
var hostPattern = regexp.MustCompile(
	`^[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?(\.[A-Za-z0-9]([A-Za-z0-9-]{0,61}[A-Za-z0-9])?)*\.?$`)

// Host reads an IP address or a host name.
func Host(t *Table, key, def string) string {
	host := t.Str(key, def)
	if !t.Has(key) {
		return host
	}
	if reason, hint := ValidateHost(host); reason != "" {
		if _, err := netip.ParseAddrPort(host); err == nil {
			hint = "write the host alone; the port is the key port"
		}
		t.Errorf(key, hint, "%q %s", host, reason)
	}
	return host
}

// ValidateHost describes the fault of an IP address or host name of one machine.
func ValidateHost(s string) (reason, hint string) {
	ip, err := netip.ParseAddr(s)
	switch {
	case err == nil && (ip.IsUnspecified() || ip.IsMulticast()):
		return "is no address of one node", "write an address that is set on an interface of this node"
	case err == nil:
		return "", ""
	}
	if _, err := netip.ParseAddrPort(s); err == nil {
		return "carries a port", "write the address alone; the port is the key port"
	}
	if _, err := netip.ParsePrefix(s); err == nil {
		return "is a network", "write the address without the prefix length"
	}
	digits := strings.Trim(s, "0123456789.") == ""
	if digits || len(s) > 253 || !hostPattern.MatchString(s) {
		return "is neither an IP address nor a host name", "write it like \"10.0.0.11\" or \"tomcat1.example.org\""
	}
	return "", ""
}

var namePattern = regexp.MustCompile(`^[a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?$`)

// IsName reports whether s can name a cluster, node, group, resource or probe. It must be a DNS label, because names
// become host names in certificates, address labels and cgroup names.
func IsName(s string) bool { return namePattern.MatchString(s) }
