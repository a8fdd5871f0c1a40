package installation

import (
	"path/filepath"
	"strings"

	"hacluster/internal/app/java"
)

// These prefixes and the name of the resource form the keys of Installation.Versions.
const javaOf, tomcatOf = "Java of ", "Tomcat of "

// JavaVersionName returns the key of the service's Java in Versions.
func (in Installation) JavaVersionName() string { return javaOf + in.Resource }

// TomcatVersion returns the version of the installed Tomcat, or "".
func (in Installation) TomcatVersion() string { return in.Versions[tomcatOf+in.Resource] }

// IsJava reports whether a key of Installation.Versions names a Java.
func IsJava(name string) bool { return strings.HasPrefix(name, javaOf) }

// FindRequiredJava returns the major version of Java that the own classes of the applications need, or 0 if that is unknown.
func (in Installation) FindRequiredJava() (major int) {
	for _, app := range in.Applications[:min(len(in.Applications), maxArchives)] {
		if app.Form == FormDirectory {
			major = max(major, in.readClassVersions(filepath.Join(app.Source, "WEB-INF", "classes")))
		} else if archive, file, err := OpenArchive(in.Files, app.Source); err == nil {
			major = max(major, java.ReadArchiveVersion(archive))
			file.Close()
		}
	}
	return major
}

func (in Installation) readClassVersions(root string) (major int) {
	left := java.MaxInspectedClasses // Directories count too.
	for queue := []string{root}; len(queue) > 0 && left > 0; queue, left = queue[1:], left-1 {
		entries, _ := in.Files.ReadDir(queue[0]) // An application need not have classes.
		for _, entry := range entries[:min(len(entries), left)] {
			path := filepath.Join(queue[0], entry.Name())
			if entry.IsDir() {
				queue = append(queue, path)
			} else if java.IsOwnClass(filepath.ToSlash(path)) {
				const headerBytes = 8
				header, _ := in.Files.ReadFile(path, headerBytes)
				major, left = max(major, java.ReadClassVersion(strings.NewReader(string(header)))), left-1
			}
		}
	}
	return major
}
