package config

import (
	"crypto/rand"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"hacluster/internal/base/textfile"
)

// Origin says which configuration a cluster.toml was copied from. `hactl config show` writes it as a comment, so
// that the leader can refuse a file that would undo the changes of another administrator.
type Origin struct {
	Version uint64
	// Copy is a random ID that differs for each copy. It lets an administrator apply a file, edit the same file and
	// apply it again, although Version is outdated by then.
	Copy string
}

// originPattern matches the origin line, including the line break. Only comments, blank lines and a byte order mark
// may precede it, so that the pattern never matches inside a multi-line string.
var originPattern = regexp.MustCompile(
	`\A\x{FEFF}?(?:[ \t]*(?:#.*|\r)?\n)*?([ \t]*# had:origin version=(\d{1,19}) copy=(\w+).*\n?)`)

// WithOrigin returns text with a first line that marks it as a new copy of the given configuration version.
func WithOrigin(text string, version uint64) string {
	return fmt.Sprintf("# had:origin version=%d copy=%s (keep this line: it detects conflicting changes)\n%s",
		version, strings.ToLower(rand.Text()[:8]), textfile.Decode(text))
}

// FindOrigin returns the origin that text names, if any.
func FindOrigin(text string) (origin Origin, found bool) {
	m := originPattern.FindStringSubmatch(text)
	if m == nil {
		return Origin{}, false
	}
	version, err := strconv.ParseUint(m[2], 10, 64)
	return Origin{Version: version, Copy: m[3]}, err == nil
}

// StripOrigin returns text without its origin line.
func StripOrigin(text string) string {
	m := originPattern.FindStringSubmatchIndex(text)
	if m == nil {
		return text
	}
	return text[:m[2]] + text[m[3]:]
}

// IsOutdated reports whether a file with this origin lacks changes that the current configuration has. That is not
// the case if the current configuration was applied from the same copy, or if there is no configuration yet.
func (o Origin) IsOutdated(currentVersion uint64, currentText string) bool {
	if currentVersion == 0 || o.Version == currentVersion {
		return false
	}
	current, _ := FindOrigin(currentText)
	return current != o
}
