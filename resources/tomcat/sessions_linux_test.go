package tomcat

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/installation"
)

const testSessionFile = "Catalina/localhost/shop##2/SESSIONS.ser"

func newWorkDir(t *testing.T) workDir {
	return workDir{path: filepath.Join(t.TempDir(), "work"), owner: os.Geteuid()}
}

func TestSessionFilesAreCopiedUpToTheLimit(t *testing.T) {
	from, to := newWorkDir(t), newWorkDir(t)
	source := filepath.Join(from.path, testSessionFile)
	var archive bytes.Buffer
	err := errors.Join(from.files.WriteNew(source, strings.NewReader("sessions")), from.Export(&archive), to.Import(&archive))
	if got, _ := os.ReadFile(filepath.Join(to.path, testSessionFile)); err != nil || string(got) != "sessions" {
		t.Fatalf("got %q, %v", got, err)
	}

	if err := errors.Join(os.Truncate(source, MaxSessionBytes+1), from.Export(io.Discard)); !errors.Is(err, errTooManySessions) {
		t.Errorf("exporting a large file: %v", err)
	}
	if err := errors.Join(from.Remove(), from.Export(io.Discard)); err != nil {
		t.Errorf("after its removal: %v", err)
	}
}

func FuzzImportWritesOnlySessionFiles(f *testing.F) {
	for _, name := range []string{testSessionFile, "../a/b/SESSIONS.ser", "/a/b/SESSIONS.ser", "a/b/c/index_jsp.class"} {
		var archive bytes.Buffer
		if err := tar.NewWriter(&archive).WriteHeader(&tar.Header{Name: name}); err != nil {
			f.Fatal(err)
		}
		f.Add(archive.Bytes())
	}
	f.Fuzz(func(t *testing.T, archive []byte) {
		w := newWorkDir(t)
		_ = w.Import(bytes.NewReader(archive))
		_ = fs.WalkDir(os.DirFS(filepath.Dir(w.path)), ".", func(name string, entry fs.DirEntry, err error) error {
			if matches, _ := filepath.Match("work/"+sessionPattern, name); err == nil && !entry.IsDir() && !matches {
				t.Errorf("%s was created", name)
			}
			return nil
		})
	})
}

func TestSessionsFollowTheApplication(t *testing.T) {
	newApp := func(name, version string) installation.Application {
		return installation.Application{Name: name, ContextPath: "/shop", Version: version, WorkDir: t.TempDir(),
			AppBase: installation.AppBase{Engine: "Catalina", Host: "localhost"}}
	}
	from, to := newWorkDir(t), newWorkDir(t)
	from.apps = []installation.Application{newApp("shop##1", "1"), newApp("shop##2", "2")}
	to.apps = []installation.Application{newApp("shop##3", "3")}
	for _, app := range from.apps {
		if err := os.WriteFile(filepath.Join(app.WorkDir, installation.SessionFile), []byte(app.Version), 0o600); err != nil {
			t.Fatal(err)
		}
	}

	var archive bytes.Buffer
	err := errors.Join(from.Export(&archive), to.Import(&archive))
	file := filepath.Join(to.apps[0].WorkDir, installation.SessionFile)
	if got, _ := os.ReadFile(file); err != nil || string(got) != "2" {
		t.Fatalf("got %q, %v", got, err)
	}
	err = to.Remove()
	if _, statErr := os.Stat(file); err != nil || statErr == nil {
		t.Errorf("the file was not removed: %v", err)
	}
}

func TestApplicationCannotDirectRootToAnotherWorkDirectory(t *testing.T) {
	elsewhere := t.TempDir()
	spec := newInstallation(t, `mkdir work; cd webapps/app; touch `+elsewhere+`/SESSIONS.ser
echo '<Context workDir="`+elsewhere+`"><Manager pathname="SESSIONS.ser"/></Context>' >META-INF/context.xml`)
	found := FindSessions(installation.Describe(initScript, spec))

	err := found.Files.Remove()
	if left, _ := os.ReadDir(elsewhere); err != nil || len(left) != 1 || found.Storage != installation.StorageLocal {
		t.Errorf("remaining files: %v, storage: %d, error: %v", left, found.Storage, err)
	}
}
