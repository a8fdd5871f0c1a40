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
