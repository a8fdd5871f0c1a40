package drift

import (
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/app/installation"
	"hacluster/resources"
)

// A keystore is useless without its password, so a sync must know which files change such a password.

const keyPasswordName = `key.?(?:store)?.?pass`

var (
	keyPasswordKey = regexp.MustCompile(`(?i)` + keyPasswordName)
	// keyPasswordReference matches a password of server.xml that comes from a system property or from the environment.
	keyPasswordReference = regexp.MustCompile(`(?i)` + keyPasswordName + `\w*\s*=\s*["']\$\{([\w.-]{1,100})`)
)

// keyPasswordPattern returns a pattern for the assignments of such passwords, as in a Java option or a variable.
func keyPasswordPattern(all []installation.Installation) *regexp.Regexp {
	const maxReferences = 20 // The service may write the file.
	names := []string{keyPasswordName + `[\w.-]*`}
	for _, in := range all {
		if in.Kind != installation.Tomcat || in.ConfigFile == "" {
			continue
		}
		for _, match := range keyPasswordReference.FindAllStringSubmatch(resources.ReadScript(in.Files, in.ConfigFile), maxReferences) {
			names = append(names, regexp.QuoteMeta(strings.ToValidUTF8(match[1], "")))
		}
	}
	return regexp.MustCompile(`(?i)(?:` + strings.Join(names, "|") + `)\s*[=:]\s*(?:\\?"[^"]*"|'[^']*'|[^\s"']+)`)
}

// hasOtherKeyPasswords reports whether the entries in which two files differ assign different passwords.
func hasOtherKeyPasswords(here, there []Entry) bool {
	listPasswords := func(entries, others []Entry) (sums []string) {
		for _, e := range listUnshared(entries, others) {
			if e.KeyPasswordSum != "" {
				sums = append(sums, e.KeyPasswordSum)
			}
		}
		return sums
	}
	return !slices.Equal(listPasswords(here, there), listPasswords(there, here))
}

// ChangesKeyPassword reports whether a copy of the file may change the password of a key or a keystore.
func (d Difference) ChangesKeyPassword() bool {
	return d.HasOtherKeyPassword || keyPasswordKey.MatchString(d.Key)
}
