package tomcat

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"strings"
	"testing"

	"hacluster/internal/app/installation"
	"hacluster/internal/base/servicefs"
)

const testSessionFile = "Catalina/localhost/shop##2/SESSIONS.ser"

func newWorkDir(t *testing.T) workDir {
	allowWriting(t)
	base := t.TempDir()
	return workDir{path: filepath.Join(base, "work"), files: servicefs.FS{}.Within(filepath.Dir(base))}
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
	for _, name := range []string{testSessionFile, "../a/b/SESSIONS.ser", "/a/b/SESSIONS.ser", "a/b/c/index_jsp.class",
		`..\a/b/c/SESSIONS.ser`, "a/b/c:d/SESSIONS.ser"} {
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
			if matches, _ := path.Match("work/"+sessionPattern, name); err == nil && !entry.IsDir() && !matches {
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
