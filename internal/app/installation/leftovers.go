package installation

import (
	"path/filepath"
	"regexp"
	"runtime"
	"strings"

	"hacluster/internal/app/filetype"
)

// This file says which files are only a log or a leftover. Neither kind is compared or counts as an application's data.
// Only a transient file may be deleted without a question, because a backup may be the last copy of a setting.

var (
	transientPattern = regexp.MustCompile(`(?i)(^|/)(logs?|\.?caches?|te?mp)/|` + filetype.Pattern(filetype.Temporary|filetype.Cache) + `$|\.log([.-][\d.-]+)?(\.gz)?$`)

	backupPattern = regexp.MustCompile(`(?i)[~#]$|(^|[._-])(bak|bkp|backup|old|orig|original|save)[\d._-]*$|^\.had-|` +
		`\.(sw.|git|dpkg-\w+|ucf-\w+|rpmnew|rpmsave)$|\.(xml|properties|policy|jar|jks|p12|pfx|pem|crt|key)[._-]?\d[\dT:._-]*$`)

	// explorerPattern matches what the File Explorer of Windows leaves behind, in its common languages. Tomcat would load a
	// copy of a jar or WAR file.
	explorerPattern = regexp.MustCompile(`(?i)^(desktop\.ini|thumbs\.db)$| [-–—] ` +
		`(copy|copie|c[oó]pia|kopi[aeo]?|kopya|копия|копія|コピー|副本|複製|복사본)( \(\d+\))?\.(xml|properties|policy|jks|p12|pfx)$`)
)

// IsTransient reports whether a file is a log, a cache or a temporary file. relPath has slashes, and includes only the
// directories whose names matter, such as those within an application. A directory ends with a slash.
func IsTransient(relPath string) bool { return transientPattern.MatchString(relPath) }

// IsBackup reports whether a name is one that editors, package managers or administrators give to a previous version.
func IsBackup(name string) bool {
	return backupPattern.MatchString(name) || runtime.GOOS == "windows" && explorerPattern.MatchString(name)
}

// IsSpareCopy reports whether a name extends that of a neighbor, as server.xml.before-ssl does, and has thereby lost its
// type, or is a variant of server.xml. exists reports whether the directory has a file. The caller must check that no configuration names the copy.
func IsSpareCopy(name string, exists func(name string) bool) bool {
	hasLoadedType := func(name string) bool { return filetype.Of(name).Is(filetype.Loaded) }

	// Tomcat reads one server.xml. For other files, a longer name may be a profile, as in shop-prod.properties.
	if name != "server.xml" && strings.Contains(name, "server") && filepath.Ext(name) == ".xml" {
		return exists("server.xml")
	}
	if hasLoadedType(name) {
		return false
	}
	for i, r := range name {
		if strings.ContainsRune("._-,+ ", r) && hasLoadedType(name[:i]) && exists(name[:i]) {
			return true
		}
	}
	return false
}
