package installation

import (
	"bytes"
	"path/filepath"

	"hacluster/internal/base/servicefs"
)

// Every update of Debian's package copies a welcome page to webapps/ROOT if that directory is missing. Tomcat then serves the
// page instead of ROOT.war. A single server is safe because it has unpacked the file, but a cold standby may never have started.

// RootState says whether Debian's welcome page threatens a WAR file. It is empty if not.
type RootState string

const (
	RootExposed RootState = "exposed" // The next update hides the WAR file.
	RootHidden  RootState = "hidden"  // The directory has only the welcome page.
)

// welcomePageDirs returns where Debian's package puts its welcome page, and from where it takes the page.
func (in Installation) welcomePageDirs() (root, template string) {
	return filepath.Join(in.Base, "webapps", "ROOT"), WelcomePageTemplate(in.Home)
}

// WelcomePageTemplate returns the directory from which Debian's package for a CATALINA_HOME copies its welcome page.
func WelcomePageTemplate(home string) string { return filepath.Join(home+"-root", "default_root") }

// FindRootState returns the state of an application.
func (in Installation) FindRootState(app Application) RootState {
	root, template := in.welcomePageDirs()
	isMainInstance := filepath.Base(in.Base) == filepath.Base(in.Home)
	if app.Unpacked != root || !isMainInstance || !isRegularFile(in.Files, app.Source) {
		return ""
	}
	if _, err := in.Files.Stat(template); err != nil {
		return ""
	}

	if _, err := in.Files.Stat(root); servicefs.IsMissing(err) {
		return RootExposed
	}
	hasPage := isRegularFile(in.Files, filepath.Join(root, "index.html")) // An interrupted unpacking can leave only directories.
	if hasPage && readUnpackState(in.Files, app) == Untracked && hasOnlyCopies(in.Files, root, template) {
		return RootHidden
	}
	return ""
}

// hasOnlyCopies reports whether each entry of a directory is also in a template, with the same content.
func hasOnlyCopies(files servicefs.FS, dir, template string) bool {
	entries, dirErr := files.ReadDir(dir)
	if _, err := files.Stat(template); err != nil || dirErr != nil {
		return false
	}
	for _, entry := range entries {
		path, original := filepath.Join(dir, entry.Name()), filepath.Join(template, entry.Name())
		if entry.IsDir() {
			if !hasOnlyCopies(files, path, original) {
				return false
			}
			continue
		}
		want, originalErr := files.ReadFile(original, maxFileBytes)
		got, err := files.ReadFile(path, int64(len(want))+1)
		if originalErr != nil || err != nil || !bytes.Equal(got, want) {
			return false
		}
	}
	return true
}
