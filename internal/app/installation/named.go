package installation

import (
	"io/fs"
	"path/filepath"
	"slices"

	"hacluster/internal/base/fsutil"
)

// A NamedFile is a path that a service is told to read, as in a -D option. It is compared only if it is a regular file.
type NamedFile struct {
	// IsNamedByRoot means that only root can have chosen the path. Otherwise only the service's user may write to it.
	IsNamedByRoot bool
	// IsSetting means that the name of the file or of its option suggests settings. Another file may hold the service's output.
	IsSetting bool
	IsKey     bool // It holds keys, certificates or salted passwords, of which each member may have its own.

	isReadAtStart bool
}

// A FoundFile is what one of the NamedFiles turns out to be.
type FoundFile struct {
	NamedFile
	Path, Target string      // Target has no links.
	Info         fs.FileInfo // It is nil if the service cannot reach the path, or if the path is too deep.
	IsOfSystem   bool        // The file belongs to Java or to the operating system.
	MayBeOutput  bool        // Nothing suggests a setting, and the service can write to the file.
}

// HasPasswords reports whether Apache reads its users or groups from a file. Nothing of its content may be shown.
func (in Installation) HasPasswords(path string) bool { return slices.Contains(in.passwordFiles, path) }

const maxNamedFiles, namedFilesNoun = 500, "files in options and variables"

// addNamedFile adds a path to NamedFiles. If both root and the service name a path, root's choice counts.
func (in *Installation) addNamedFile(path string, file NamedFile) {
	if !filepath.IsAbs(path) || isSystemFile(path) {
		return
	}
	previous, isListed := in.NamedFiles[path]
	if !isListed && len(in.NamedFiles) >= maxNamedFiles {
		in.omitExcess(maxNamedFiles, namedFilesNoun)
		return
	}
	if in.NamedFiles == nil {
		in.NamedFiles = map[string]NamedFile{}
	}
	in.NamedFiles[path] = NamedFile{IsNamedByRoot: file.IsNamedByRoot || previous.IsNamedByRoot, IsSetting: file.IsSetting || previous.IsSetting,
		IsKey: file.IsKey || previous.IsKey, isReadAtStart: file.isReadAtStart || previous.isReadAtStart}
}

// systemDirs hold the files of the kernel and of packages, which an update or a reboot changes on one member first.
var systemDirs = []string{"/proc", "/sys", "/dev", "/run", "/var/run", "/bin", "/sbin", "/lib", "/lib64", "/usr/bin", "/usr/sbin",
	"/usr/lib", "/usr/lib64", "/usr/libexec", "/usr/java", "/usr/share/java", "/usr/share/java-utils", "/usr/share/zoneinfo",
	"/usr/share/ca-certificates", "/etc/pki/ca-trust", "/etc/crypto-policies", "/etc/init.d", "/etc/rc.d"}

// systemFiles are patterns for such files and directories among the settings of the administrator.
var systemFiles = []string{"/etc/java*", "/etc/*-release", "/etc/profile", "/etc/*bashrc", "/etc/default/locale", "/etc/localtime",
	"/etc/hostname", "/etc/machine-id", "/etc/ssl/certs/ca-certificates.crt", "/etc/pki/tls/certs/ca-bundle*"}

// isSystemFile reports whether a path belongs to the operating system, or is the list of Java's certificate authorities.
func isSystemFile(path string) bool {
	if filepath.Base(path) == "cacerts" || slices.ContainsFunc(systemDirs, func(dir string) bool { return fsutil.IsBeneath(path, dir) }) {
		return true
	}
	for ; path != filepath.Dir(path); path = filepath.Dir(path) {
		if matchesAny(systemFiles, path) {
			return true
		}
	}
	return false
}

func matchesAny(patterns []string, path string) bool {
	return slices.ContainsFunc(patterns, func(pattern string) bool {
		isMatch, _ := fsutil.MatchPath(pattern, path)
		return isMatch
	})
}
