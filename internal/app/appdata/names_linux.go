package appdata

import (
	"regexp"
	"slices"
	"strings"

	"hacluster/internal/app/filetype"
	"hacluster/internal/app/installation"
)

// systemDirs hold the operating system, settings, logs and temporary files.
var systemDirs = strings.Fields(`/bin /boot /dev /etc /lib /lib64 /proc /run /sbin /snap /sys /tmp /usr/bin /usr/lib /usr/lib64
	/usr/libexec /usr/sbin /var/cache /var/log /var/mail /var/spool /var/tmp /var/lib/apache2 /var/lib/nginx /var/lib/sss`)

// usualParents are the directories in which administrators create a directory for a service.
var usualParents = []string{"/data", "/mnt", "/opt", "/srv", "/var", "/var/lib", "/var/opt"}

var (
	// ignoredDirs hold work files and the files of tools.
	ignoredDirs = strings.Fields(`work cachedir lost+found node_modules __pycache__ meta-inf .ansible .config .git
		.gnupg .gradle .java .m2 .npm .oracle_jre_usage .pki .ssh .svn .well-known`)
	// programDirs are the parts of an installed program.
	programDirs = strings.Fields(`bin lib conf config classes webapps webapps.dist webapps-javaee policy legal jre jdk js css vendor plugins`)
	// passageDirs only lead to the directories of applications.
	passageDirs = []string{".local", "share", "state", "web-inf"}

	// byproductFile matches what a program or its administrator leaves anywhere on a disk: hidden files, output, dumps,
	// saved sessions and renamed code.
	byproductFile = regexp.MustCompile(`(?i)^\.|(^|[._-])log([._-]|$)|^core(\.\d+)?$|\.(war|jar|xml|properties)[._-]|` +
		filetype.Pattern(filetype.Byproduct) + `([.-][\d.-]*(gz)?)?$`)
	// databaseFile matches the files of H2, SQLite, Berkeley DB, Lucene and JSPWiki's accounts.
	databaseFile = regexp.MustCompile(`\.((mv|h2)\.db|sqlite3?|jdb)$|^segments_\w+$|^(user|group)database\.xml$`)
	// dataOption matches the name of an option or variable whose value is a directory for data.
	dataOption = regexp.MustCompile(`(?i)(^|[._-]|^-D)(data|uploads?|attachments?|storage|workspace|state)[._-]?(dir|directory|path|root)?$`)
	// ignoredOption matches the name of an option or variable whose value is no hint.
	ignoredOption = regexp.MustCompile(`(?i)te?mp|cache|dump|(^|[._-]|^-D)log|(java|jre|jdk)[._]home|^(old)?pwd$|^home$`)
)

func isIgnoredDir(name string) bool {
	return slices.Contains(ignoredDirs, strings.ToLower(name)) || strings.HasPrefix(name, ".had") || installation.IsTransient(name+"/")
}

// isPartOfProgram reports whether an entry shows that a program or a website is installed in its directory.
func isPartOfProgram(name string) bool {
	return filetype.Of(name).Is(filetype.Installed) || slices.Contains([]string{"bin", "lib", "webapps", "WEB-INF", "index.html"}, name)
}

// canBeData reports whether the name of a file permits that it is data.
func canBeData(name string) bool {
	isLeftover := installation.IsTransient(name) || installation.IsBackup(name) || byproductFile.MatchString(name)
	return !filetype.Of(name).Is(filetype.Installed) && !isLeftover
}
